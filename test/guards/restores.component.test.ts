/** Goal: commands and controllers replace data only on request. Method: no agent runs, so no restore starts. */
import { writeFileSync } from "node:fs";
import {
  BACKUP_FOLDER,
  HOSTNAME_LABEL,
  type KubeObject,
  NAMESPACES,
  NODERECOVERIES,
  NODES,
  type NodeRecovery,
  type NodeRecoverySpec,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PROJECTBACKUPS,
  PROJECTRESTORES,
  PROJECTS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Project,
  type ProjectBackup,
  type ProjectRestore,
} from "@trireme/api";
import { VOLUME_HAS_DATA, activeReplacementOf, recordPatch, snapshotsOfClaim } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

const WAIT = { timeout: 30_000 };
const nodes = client.resource<KubeObject>(NODES);
const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
const restores = async () => (await client.resource<ProjectRestore>(PROJECTRESTORES, "shop").list()).items;

/** `db` is on a lost node, and `uploads` is a folder that all nodes reach. */
beforeAll(async () => {
  enter("shop");
  await client.resource(NAMESPACES).create({ metadata: { name: "shop" } });
  await nodes.create({ metadata: { name: "lost" } });
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  await nodes.patch("node1", { type: "merge", subresource: "status", body: { status } });
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, "shop");
  const accessModes = ["ReadWriteOnce"];
  const storage = { storage: "1Gi" };
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: ["lost"] }] }];
  for (const name of ["db", "uploads"]) {
    const snapshots = [{ id: `${name}1`, at: Date.parse("2099-01-01T00:00:00Z") }];
    const place = name === "db" && { nodeAffinity: { required: { nodeSelectorTerms } } };
    await volumes.create({
      metadata: { name, labels: { [HOSTNAME_LABEL]: "lost" } },
      spec: { accessModes, capacity: storage, hostPath: { path: `/${name}` }, ...place },
      status: { data: { copies: { snapshots } } },
    });
    const spec = { accessModes, resources: { requests: storage }, storageClassName: "", volumeName: name };
    await claims.create({ metadata: { name }, spec });
    await vi.waitFor(async () => expect(snapshotsOfClaim(await claims.get(name))).toHaveLength(1), WAIT);
    await vi.waitFor(async () => expect((await volumes.get(name)).status?.phase).toBe("Bound"), WAIT);
  }
});

async function recover(spec: NodeRecoverySpec) {
  const api = client.resource<NodeRecovery>(NODERECOVERIES);
  const { name } = (await api.create({ metadata: { name: crypto.randomUUID() }, spec })).metadata;
  await expect.poll(async () => (await api.get(name)).status?.phase, WAIT).toMatch(/Succeeded|Failed/);
  return (await api.get(name)).status;
}

/** Lets a restore start and wait for its agent until the test ends. Otherwise it may fail before Ctrl-C cancels it. */
async function admitRestore(): Promise<void> {
  const set = async (conditions: object[] | null, isSaved: string | null): Promise<void> => {
    await nodes.patch("lost", { type: "merge", subresource: "status", body: { status: { conditions } } });
    const body = { metadata: { annotations: { [BACKUP_FOLDER]: isSaved } } };
    for (const name of ["db", "uploads"]) await volumes.patch(name, { type: "merge", body });
  };
  await set([{ type: "Ready", status: "True" }], "true");
  onTestFinished(async () => {
    await expect.poll(async () => (await volumes.list()).items.some(activeReplacementOf), WAIT).toBe(false);
    await set(null, null);
  });
}

it("a restore shows what is lost, and needs a confirmation", async () => {
  await expect(run("tri backup restore -n shop")).rejects.toThrow(/not confirmed[^]*db, uploads[^]*written\s+since/);
  await expect(run("tri volume restore db -n shop")).rejects.toThrow(/data of uploads stays[^]*not confirmed/);
  expect(await restores()).toEqual([]);
});

it("Ctrl-C cancels a restore that has changed nothing", async () => {
  await admitRestore();
  const kill = vi.spyOn(process, "kill").mockReturnValue(true);
  const output = run("tri backup restore -n shop --yes").catch(String);
  await expect.poll(restores, WAIT).toHaveLength(1);
  process.emit("SIGINT", "SIGINT");
  expect(await output).toContain("interrupted: the restore is cancelled, and no data has changed");
  kill.mockRestore();
  const [restore] = await restores();
  await client.resource(PROJECTRESTORES, "shop").delete(restore!.metadata.name);
});

it("a rollback with data shows what is lost, and needs a confirmation", async () => {
  writeFileSync("compose.yaml", JSON.stringify({ services: { web: { image: "web" } } }));
  await run("tri apply --detach");
  const project = () => client.resource<Project>(PROJECTS, "shop").get("shop");
  await expect.poll(async () => (await project()).status?.revisions, WAIT).toHaveLength(1);
  const rollback = "tri rollback --to-revision 1 --data";
  await expect(run(rollback)).rejects.toThrow("no backup from the time of revision 1");
  const backups = client.resource<ProjectBackup>(PROJECTBACKUPS, "shop");
  await backups.create({ metadata: { name: "first" }, spec: {} });
  await expect.poll(async () => (await backups.get("first")).status?.phase, WAIT).toBe("Failed");
  const status = { phase: "Succeeded", revision: 1, time: "2099-01-01T00:00:00Z" };
  await backups.patch("first", { type: "merge", subresource: "status", body: { status } });
  await expect(run(rollback)).rejects.toThrow(/not confirmed[^]*revision 1[^]*backup\s+first/);
  expect((await project()).spec.restore).toBeUndefined();
});

it("Ctrl-C cancels a rollback with data that has changed nothing", async () => {
  const project = () => client.resource<Project>(PROJECTS, "shop").get("shop");
  await expect.poll(async () => (await project()).status?.phase, WAIT).toBe("Succeeded");
  await admitRestore();
  const kill = vi.spyOn(process, "kill").mockReturnValue(true);
  const output = run("tri rollback --to-revision 1 --data --yes").catch(String);
  await expect.poll(restores, WAIT).toHaveLength(1);
  process.emit("SIGINT", "SIGINT");
  expect(await output).toContain("interrupted: the restore is cancelled, and no data has changed");
  expect(kill.mock.calls).toEqual([[process.pid, "SIGINT"]]);
  kill.mockRestore();
  const [restore] = await restores();
  expect([restore!.status?.reason, (await project()).status?.phase]).toEqual(["Cancelled", "Interrupted"]);
  await client.resource(PROJECTRESTORES, "shop").delete(restore!.metadata.name);
});

it("a restore and a rollback refuse a backup with a deleted volume, unless they are forced", async () => {
  const backups = client.resource<ProjectBackup>(PROJECTBACKUPS, "shop");
  const record = (saved: object[] | null) =>
    backups.patch("first", { type: "merge", subresource: "status", body: { status: { volumes: saved } } });
  await record(["db", "uploads", "mail"].map((name) => ({ name, snapshot: `${name}1` })));
  onTestFinished(async () => void (await record(null)));
  for (const command of ["tri backup restore -n shop", "tri rollback --to-revision 1 --data"]) {
    await expect(run(`${command} --yes`)).rejects.toThrow(/would leave out mail[^]*--force/);
    await expect(run(`${command} --force`)).rejects.toThrow(/volume mail is in the backup[^]*not confirmed/);
  }
  expect(await restores()).toEqual([]);
});

it("a recovery refuses a ready node, and shows what is lost", async () => {
  expect(await recover({ node: "node1" })).toMatchObject({
    reason: "Refused",
    message: expect.stringContaining("is ready"),
  });
  await expect(run("tri node recover lost")).rejects.toThrow(
    /uploads stays[^]*shop\/uploads .*--restore-surviving[^]*not confirmed/,
  );
  await expect(run("tri node recover lost --restore-surviving")).rejects.toThrow(
    /shop\/uploads .*loses[^]*not confirmed/,
  );
  await nodes.get("lost");
  expect(await restores()).toEqual([]);
});

it("a recovery needs no client, rolls back no surviving volume unasked, and reports a failure", async () => {
  const status = await recover({ node: "lost" });
  expect(status).toMatchObject({ reason: "Incomplete", problems: [{ id: "backup-failed", name: "shop/db" }] });
  expect(await restores()).toMatchObject([{ spec: { volumes: ["db"], nodes: { db: "node1" }, mixInstants: true } }]);
  expect((await volumes.get("db")).metadata.annotations).toHaveProperty([VOLUME_HAS_DATA]);
  await expect(nodes.get("lost")).rejects.toThrow("not found");
});

it("a recovery ends although the lost node has listed a snapshot that no restore accepts", async () => {
  const snapshots = [{ id: "forged..", at: Date.parse("2099-01-02T00:00:00Z") }];
  await volumes.patch("db", recordPatch({}, { copies: { snapshots } }));
  const claims = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, "shop");
  await expect.poll(async () => JSON.stringify(await claims.get("db")), WAIT).toContain("forged..");
  expect(await recover({ node: "lost" })).toMatchObject({
    reason: "Incomplete",
    projects: [{ restore: { backup: "forged.." } }],
    problems: [{ id: "backup-failed", name: "shop/db" }],
  });
});
