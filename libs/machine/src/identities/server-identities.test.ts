import { copyFileSync, globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { validityOf } from "@trireme/pki";
import { expect, it, onTestFinished, vi } from "vitest";
import { createCluster } from "../join/create-cluster.ts";
import { haveSamePermissions } from "./bus-identities.ts";
import { createServerIdentities } from "./server-identities.ts";

it("reissues only those NATS credentials whose permissions are outdated", async () => {
  const dir = mkdtempSync(`${tmpdir()}/identities-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const host = { name: "server1", role: "server", address: "192.0.2.1", dir, cgroup: "/test" } as const;
  const file = await createCluster(host, "test", async () => {});
  const path = (name: string): string => `${dir}/pki/nats-creds/${name}.json`;
  const read = (name: string): string => readFileSync(path(name), "utf8");
  const relay = read("relay");
  const scheduler = read("scheduler");
  copyFileSync(path("relay"), path("scheduler"));
  expect(haveSamePermissions(read("scheduler"), scheduler)).toBe(false);
  await createServerIdentities(host, file);
  expect(haveSamePermissions(read("scheduler"), scheduler)).toBe(true);
  expect(read("relay")).toBe(relay);
});

it.each([
  { days: 366, isRenewed: true },
  { days: -366, isRenewed: true },
  { days: 30, isRenewed: false },
  // Before the CA's first day.
  { days: -10_000, isRenewed: false },
])("renews at a start $days days later: $isRenewed", async ({ days, isRenewed }) => {
  const dir = mkdtempSync(`${tmpdir()}/identities-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const host = { name: "server1", role: "server", withNode: true, address: "192.0.2.1", dir, cgroup: "/test" } as const;
  const file = await createCluster(host, "test", async () => {});
  const read = (): string[] => [
    atob(/"client-certificate-data": "(.*)"/.exec(readFileSync(`${dir}/admin.kubeconfig`, "utf8"))![1]!),
    ...globSync(`${dir}/pki/*.crt`).map((path) => readFileSync(path, "utf8")),
  ];
  const before = read();
  vi.setSystemTime(Date.now() + days * 86_400_000);
  onTestFinished(() => void vi.useRealTimers());
  await createServerIdentities(host, file);
  const invalid = read()
    .map(validityOf)
    .filter(({ fromMs, toMs }) => Date.now() < fromMs || Date.now() > toMs);
  expect(isRenewed ? invalid : read()).toEqual(isRenewed ? [] : before);
});
