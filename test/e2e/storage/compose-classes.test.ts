/** Goal: a compose file uses a driver's default class and NFS without an edit. Method: the driver of test/csi. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Installation, installDrivers } from "../../csi/install.ts";
import { ensureCluster, getJson, kubectl, livePods, tri, triOk } from "../cluster.ts";
import { eventually } from "../process.ts";

const NS = "classes";
const APP = "image: trireme.local/hello:1, stop_grace_period: 0s";
const folder = mkdtempSync(join(tmpdir(), "trireme-classes-"));
let drivers: Installation;

function apply(text: string, ...options: string[]): Promise<string> {
  writeFileSync(join(folder, "compose.yaml"), `name: ${NS}\n${text}`);
  return triOk("apply", "-f", folder, ...options);
}

beforeAll(async () => {
  await ensureCluster();
  drivers = await installDrivers(["folder"], "folder");
});

afterAll(async () => {
  rmSync(folder, { recursive: true });
  try {
    await kubectl("delete", "namespace", NS, "--ignore-not-found", "--timeout=60s");
    // The volumes of a project are kept for an undo.
    for (const { metadata, spec } of (await getJson("pv")).items)
      if (spec.claimRef?.namespace === NS) await kubectl("delete", "pv", metadata.name, "--timeout=60s");
  } finally {
    await drivers.remove();
  }
});

it("spreads the replicas that write a volume, and keeps other sharers together", async () => {
  await apply(`
services:
  web: { ${APP}, scale: 2, user: "1000", volumes: [uploads:/data] }
  db: { ${APP}, volumes: ["rows:/data:nocopy"] }
  dump: { ${APP}, volumes: ["rows:/data:ro"] }
volumes: { uploads: {}, rows: {} }`);
  const [one, two] = await livePods("app.kubernetes.io/name=web", NS);
  expect(one.spec.nodeName).not.toBe(two.spec.nodeName);
  await kubectl("exec", one.metadata.name, "-n", NS, "--", "sh", "-c", "echo shared >/data/file");
  expect(await kubectl("exec", two.metadata.name, "-n", NS, "--", "cat", "/data/file")).toContain("shared");
  const [db, dump] = await livePods("app.kubernetes.io/name in (db,dump)", NS);
  expect(dump.spec.nodeName).toBe(db.spec.nodeName);
  expect((await tri(["status"])).stdout).toMatch(/classes +an outage: db on \w+ \(until the node is tainted/);
  await triOk("down", "-f", folder, "--volumes");
});

it("frees the replicas of a local volume with the move that an apply names", async () => {
  const fileWith = (className: string, version = 1): string => `
services:
  web: { ${APP}, scale: 2, user: "0", environment: [V=${version}], volumes: [pictures:/data, "cache:/cache"] }
  thumbs: { ${APP}, volumes: ["pictures:/data:ro"] }
volumes:
  pictures: { x-trireme: { storage_class: ${className} } }
  cache: { x-trireme: { storage_class: ${className} } }`;
  const webPods = () => livePods("app.kubernetes.io/name=web", NS);
  const nodeCount = async (): Promise<number> => new Set((await webPods()).map(({ spec }) => spec.nodeName)).size;
  await apply(fileWith("local-path"));
  await apply(fileWith("local-path", 2));
  await kubectl("exec", "deployment/web", "-n", NS, "--", "sh", "-c", "echo kept >/data/file");
  expect(await nodeCount()).toBe(1);

  const { stdout, stderr } = await tri(["plan", "-f", folder]);
  const moves = [...(stdout + stderr).matchAll(/replicas of web on one machine; to spread them, run `tri (.*?)`/g)];
  expect(moves).toHaveLength(2);
  for (const [, command] of moves) {
    const output = await triOk(...command!.split(" "));
    expect(output).toMatch(/can run on several machines\n.*change that to folder; then run `tri up`/);
  }
  // The stored revisions have the old class and mode.
  await triOk("rollback", NS, "--yes");
  await apply(fileWith("folder"));
  expect(await nodeCount()).toBe(2);
  for (const { metadata } of await webPods())
    expect(await kubectl("exec", metadata.name, "-n", NS, "--", "cat", "/data/file")).toContain("kept");
  await triOk("down", "-f", folder, "--volumes");
});

it("names an NFS server that cannot be mounted, and removes its volume", async () => {
  const text = `
services: { files: { ${APP}, volumes: [share:/data] } }
volumes: { share: { driver_opts: { type: nfs4, o: "addr=127.0.0.1,retry=0", device: ":/export" } } }`;
  await apply(text, "--detach");
  await eventually("the server is named", async () => {
    expect((await tri(["why", "files", "-n", NS])).stdout).toContain("/export on the NFS server 127.0.0.1");
  });
  await triOk("down", "-f", folder, "--volumes");
  await eventually("the volume is gone", async () => expect(await kubectl("get", "pv")).not.toContain(`${NS}.share`));
});
