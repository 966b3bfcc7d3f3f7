import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { TriremeError } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import type { OffSite } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { createStore } from "../../../testing/snapshot-store.ts";

const volume = { metadata: { name: "pv" }, spec: { claimRef: { namespace: "shop", name: "data", uid: "uid" } } };

/** A server whose restore writes one file, and then fails with `error`. */
const server = (file: string, error?: Error) => async (): Promise<OffSite> => {
  const holder = {
    snapshots: async () => [{ id: "0123abcd", at: 1, arrivedAt: 1, tags: ["project=project"] }],
    async restore(_held: unknown, _snapshot: unknown, target: string) {
      mkdirSync(target, { recursive: true });
      writeFileSync(`${target}/${file}`, "");
      if (error !== undefined) throw error;
    },
  };
  return { holder } as unknown as OffSite;
};

it("a restore through a second server keeps no file of the first attempt", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-store-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const lost = new TriremeError("ServiceUnavailable", "unreachable", { reason: "HolderUnavailable" });
  const store = createStore(dir, {
    settings: () => clusterSettings({ "backup.repository": "/mnt/backups" }),
    gateways: () => [server("partial", lost), server("whole")],
  });
  await store.restore(volume, "0123abcd", `${dir}/new`);
  expect(readdirSync(`${dir}/new`)).toEqual(["whole"]);
});

it("names the port of a server whose API responds, but whose gateway does not", async () => {
  const silent = new TriremeError("Timeout", "its machine does not respond", { reason: "HolderUnavailable" });
  const holder = { node: "10.0.0.11", snapshots: () => Promise.reject(silent) };
  const store = createStore("/nonexistent", {
    settings: () => clusterSettings({ "backup.repository": "/mnt/backups" }),
    gateways: () => [async () => ({ holder }) as unknown as OffSite],
  });
  await expect(store.list(volume)).rejects.toThrow(/server 10\.0\.0\.11: .*allow TCP port 10253 from node node/);
});
