import { copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { createCluster } from "../join/create-cluster.ts";
import { haveSamePermissions } from "./bus-identities.ts";
import { createServerIdentities } from "./server-identities.ts";

it("reissues only those NATS credentials whose permissions are outdated", async () => {
  const dir = mkdtempSync(`${tmpdir()}/identities-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const host = { name: "server1", role: "server", address: "192.0.2.1", dir, cgroup: "/test" } as const;
  const file = await createCluster(host, "test");
  const path = (name: string): string => `${dir}/pki/nats-creds/${name}.json`;
  const read = (name: string): string => readFileSync(path(name), "utf8");
  const [relay, scheduler] = [read("relay"), read("scheduler")];
  copyFileSync(path("relay"), path("scheduler"));
  expect(haveSamePermissions(read("scheduler"), scheduler)).toBe(false);
  await createServerIdentities(host, file);
  expect(haveSamePermissions(read("scheduler"), scheduler)).toBe(true);
  expect(read("relay")).toBe(relay);
});
