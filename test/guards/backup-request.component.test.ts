/** Goal: commands report a backup that cannot be made. Method: no controller or agent acts on the request. */
import * as api from "@trireme/api";
import { BACKUP_REQUEST, SETTINGS_CONFIGMAP } from "@trireme/extensions";
import { afterAll, beforeAll, expect, it } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, stop } = await startCluster({ hasControllers: false });
afterAll(stop);

const claims = client.resource<api.PersistentVolumeClaim>(api.PERSISTENTVOLUMECLAIMS, "default");
const merge = (body: object) => ({ type: "merge", body }) as const;

async function setReady(status: string): Promise<void> {
  const nodes = client.resource<api.Node>(api.NODES);
  await nodes.updateStatus({ ...(await nodes.get("node1")), status: { conditions: [{ type: "Ready", status }] } });
}

beforeAll(async () => {
  const [accessModes, size] = [["ReadWriteOnce"], { storage: "1Gi" }];
  const metadata = { name: "data", labels: { [api.HOSTNAME_LABEL]: "node1" } };
  const volume = { metadata, spec: { accessModes, capacity: size, hostPath: { path: "/data" } } };
  await client.resource<api.PersistentVolume>(api.PERSISTENTVOLUMES).create(volume);
  await claims.create({ metadata, spec: { accessModes, resources: { requests: size }, volumeName: "data" } });
  const settings = client.resource<api.ConfigMap>(api.CONFIGMAPS, SETTINGS_CONFIGMAP.namespace);
  await settings.patch(SETTINGS_CONFIGMAP.name, merge({ data: { "backup.peers": "on" } }));
  await setReady("True");
});

it("the status warns if no other node can hold a copy", async () => {
  expect(await run("tri backup status")).toContain("until a second node is ready");
});

it.each([
  ["was removed", () => claims.patch("data", merge({ metadata: { annotations: { [BACKUP_REQUEST]: null } } }))],
  ["is not available", () => setReady("False")],
])("a requested backup fails: %s", { timeout: 120_000 }, async (reason, fault) => {
  const output = run("tri volume backup data").catch(String);
  await expect.poll(async () => (await claims.get("data")).metadata.annotations?.[BACKUP_REQUEST]).toBeDefined();
  await fault();
  expect(await output).toContain(reason);
});
