import { CSINODES, type CSINode } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import type { NodeGetInfoResponse } from "@trireme/proto/csi/v1/csi";
import { expect, it } from "vitest";
import { NodeApi } from "./node-api.ts";

it("keeps the other drivers of the CSINode when one is added, changed or removed", async () => {
  let stored: CSINode = { metadata: { name: "n" }, spec: { drivers: [] } };
  const csiNodes = { get: async () => stored, update: async (next: CSINode) => (stored = next) };
  const nodes = { get: async () => ({ metadata: { name: "n" } }), patch: async () => {} };
  const client = { resource: (resource: unknown) => (resource === CSINODES ? csiNodes : nodes) };
  const api = new NodeApi(client as unknown as ApiClient, "n", () => undefined);
  const announce = async (driver: string, nodeId?: string): Promise<string[] | undefined> => {
    await api.announce(driver, nodeId === undefined ? undefined : ({ nodeId } as NodeGetInfoResponse));
    return stored.spec.drivers?.map(({ name, nodeID }) => `${name}=${nodeID}`);
  };
  await announce("first", "1");
  expect(await announce("second", "2")).toEqual(["first=1", "second=2"]);
  expect(await announce("second", "3")).toEqual(["first=1", "second=3"]);
  expect(await announce("second")).toEqual(["first=1"]);
});
