/** Goal: commands report the outcome of a backup. Method: the controller runs, and no agent. */
import * as api from "@trireme/api";
import { BACKUP_FOLDER, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, stop } = await startCluster();
afterAll(stop);

const backups = client.resource<api.ProjectBackup>(api.PROJECTBACKUPS, "default");
const nodes = client.resource<api.Node>(api.NODES);
const merge = (body: object) => ({ type: "merge", body }) as const;
const setReady = (status: string): Promise<unknown> =>
  nodes.patch("node1", { ...merge({ status: { conditions: [{ type: "Ready", status }] } }), subresource: "status" });
const running = async () => (await backups.list({ fieldSelector: "status.phase=Running" })).items[0]?.metadata.name;

beforeAll(async () => {
  const accessModes = ["ReadWriteOnce"];
  const size = { storage: "1Gi" };
  const metadata = {
    name: "data",
    labels: { [api.HOSTNAME_LABEL]: "node1" },
    annotations: { [BACKUP_FOLDER]: "true" },
  };
  const volumes = client.resource<api.PersistentVolume>(api.PERSISTENTVOLUMES);
  await volumes.create({ metadata, spec: { accessModes, capacity: size, hostPath: { path: "/data" } } });
  const spec = { accessModes, resources: { requests: size }, storageClassName: "", volumeName: "data" };
  await client.resource<api.PersistentVolumeClaim>(api.PERSISTENTVOLUMECLAIMS, "default").create({ metadata, spec });
  await setReady("True");
  await vi.waitUntil(async () => (await volumes.get("data")).status?.phase === "Bound", 60_000);
}, 120_000);

it("refuses a backup while backups are off", { timeout: 120_000 }, async () => {
  await expect(run("tri backup now default")).rejects.toThrow("tri backup enable");
  const settings = client.resource<api.ConfigMap>(api.CONFIGMAPS, SETTINGS_CONFIGMAP.namespace);
  await settings.patch(SETTINGS_CONFIGMAP.name, merge({ data: { "backup.peers": "on", "backup.schedule": "none" } }));
});

it("the status warns if no other node can hold a copy", async () => {
  expect(await run("tri backup status")).toContain("until a second node is ready");
});

it("a requested backup that succeeds ends without an error, and names its snapshots", async () => {
  const output = run("tri backup now default");
  const name = await vi.waitUntil(running, 60_000);
  const volumes = [{ name: "data", node: "node1", snapshot: "0a1b2c3d" }];
  const status = { phase: "Succeeded", message: "saved", volumes };
  await backups.patch(name, { ...merge({ status }), subresource: "status" });
  expect(await output).toContain(`volume data: snapshot 0a1b2c3d\nbackup ${name} of default: saved\n`);
});

it.each([
  ["was deleted", async () => backups.delete((await running())!)],
  ["is not available", () => setReady("False")],
])("a requested backup fails: %s", { timeout: 120_000 }, async (reason, fault) => {
  const output = run("tri volume backup -n default").catch(String);
  await expect.poll(running, { timeout: 60_000 }).toBeDefined();
  await fault();
  expect(await output).toContain(reason);
});

it("lists each request with its own outcome", async () => {
  expect(await run("tri backup list default")).toMatch(
    /^(?=[^]*Failed: backups are not)(?=[^]*Failed: volume data: node)/,
  );
});
