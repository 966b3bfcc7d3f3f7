import { ManualClock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { CustomResources } from "./custom-resources.ts";
import { FakeCluster } from "../../testing/fake-api.ts";

it("watches few resources without objects, and others once they have objects or are needed", async () => {
  const names = Array.from({ length: 60 }, (_, i) => `things${i}`);
  const resources = names.map((resource) => ({ resource, responseKind: { kind: resource }, scope: "Namespaced" }));
  const document = { items: [{ metadata: { name: "example.com" }, versions: [{ version: "v1", resources }] }] };
  const empty = { resources: names.slice(0, 55).map((name) => `${name}.example.com`) };
  const listed = new Set<string>();
  const list = (resource: string): object[] => {
    listed.add(resource);
    return resource === "things55" ? [{ metadata: { name: "a" } }] : [];
  };
  const client = {
    raw: (_: string, path: string) =>
      Promise.resolve({ status: 200, body: Buffer.from(JSON.stringify(path === "/apis" ? document : empty)) }),
    metadataOnly: () => ({
      resource: ({ resource }: { resource: string }) => ({
        list: () => Promise.resolve({ items: list(resource), resourceVersion: "1" }),
        watch: () => new Promise(() => {}),
      }),
    }),
  };
  const clock = new ManualClock(0);
  const definitions = new FakeCluster().informer("customresourcedefinitions");
  const custom = new CustomResources({ client: client as unknown as ApiClient, definitions, clock, log: silentLogger });
  const watched: string[] = [];
  const stop = custom.follow(({ resource }) => watched.push(resource.resource));
  await expect.poll(() => watched).toEqual(names.slice(0, 50));
  await custom.watch("things58.example.com");
  expect(watched.slice(50)).toEqual(["things58"]);
  clock.advance(30_000);
  await expect.poll(() => watched.slice(51)).toEqual(["things55"]);
  expect(names.filter((name) => !listed.has(name))).toEqual(names.slice(50, 55));
  stop();
});
