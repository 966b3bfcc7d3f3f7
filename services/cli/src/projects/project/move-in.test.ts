import { PERSISTENTVOLUMECLAIMS, SERVICES } from "@trireme/api";
import { expect, it } from "vitest";
import type { Change } from "../../kubectl/manifests/apply.ts";
import type { Fill } from "./fill.ts";
import { hasOnlyMovedData } from "./move-in.ts";

const change = (name: string, result: Change["result"], resource: object = PERSISTENTVOLUMECLAIMS): Change =>
  ({ manifest: { resource, object: { metadata: { name } } }, result }) as Change;

it("takes a backup in a move only for a volume that has data of the cluster", () => {
  const fills = [{ claim: { name: "moved" } }] as Fill[];
  const changes = [change("new", "created"), change("moved", "unchanged"), change("web", "unchanged", SERVICES)];
  expect(hasOnlyMovedData(changes, fills)).toBe(true);
  expect(hasOnlyMovedData([...changes, change("kept", "unchanged")], fills)).toBe(false);
});
