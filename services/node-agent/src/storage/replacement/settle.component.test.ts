/** Goal: a node serves a folder of a volume with standbys only to the pod that it belongs to. Method: real folders. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume, type Pod } from "@trireme/api";
import * as x from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { EnvironmentSources } from "../../model/spec/environment.ts";
import { removeTree } from "../volumes/mounts.ts";
import { Volumes, type VolumesOptions } from "../volumes/volumes.ts";
import { expire } from "./kept-folders.ts";
import { settle } from "./member-folders.ts";

let dir = "";
let volume: PersistentVolume;
let volumes: Volumes;

const sh = (script: string): string => execFileSync("sh", ["-ec", script], { cwd: dir, encoding: "utf8" }).trim();
const files = (): string[] => sh("cd root; find . -type f ! -path './_stamps/*' | sort").split("\n").filter(Boolean);
const settled = (): Promise<void> =>
  settle(
    { node: "n1", localPathRoot: join(dir, "root"), volumes, pods: { list: () => [] }, onSetAside() {} },
    volume,
    0,
  );

/** Sets the state of the volume. This node is n1, and has the member db-1 of `id`. */
function become(home: string, id?: string, ended?: string, resourceVersion = "5"): void {
  const members = ["n0", "n1"].map((node) => ({ node, token: node }));
  const annotations = {
    "pv.kubernetes.io/provisioned-by": x.LOCAL_PATH_PROVISIONER,
    [x.VOLUME_HAS_DATA]: "true",
    ...(id && { [x.GENERATION]: JSON.stringify({ id, workload: "db", members, phase: "Running" }) }),
    ...(ended && { [x.ENDED_GENERATIONS]: ended }),
  };
  const path = join(dir, home === "n1" ? "root" : "elsewhere", "pv");
  volume = {
    metadata: { name: "pv", resourceVersion, annotations, labels: { [HOSTNAME_LABEL]: home } },
    spec: { local: { path }, nodeAffinity: {}, claimRef: { namespace: "ns", name: "data" } },
  };
}

/** Mounts the volume for a member of the generation `id`, or for a plain pod. */
async function mount(uid: string, id?: string, name = "db-1"): Promise<void> {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
  const annotations = id ? { [x.REPLICATED_CLAIM]: "data", [x.GENERATION]: id } : {};
  const spec = { containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] };
  const pod: Pod = { metadata: { name, uid, annotations, ownerReferences }, spec };
  expect((await volumes.prepare(pod, {} as EnvironmentSources)).get("v")!.path).toBe(join(dir, "root", "pv"));
}

beforeEach(async () => {
  dir = realpathSync(mkdtempSync(join(tmpdir(), "trireme-members-")));
  // Flushing a shared disk is slow.
  sh("mount -t tmpfs t $PWD");
  const claims = { volumeOf: async () => volume, volumes: async () => [volume] };
  const options = { root: join(dir, "pods"), node: "n1", localPathRoot: join(dir, "root"), claims };
  volumes = new Volumes(options as unknown as VolumesOptions);
  become("n0", "g");
  await mount("member", "g");
  sh("mkdir root/pv/data; touch root/pv/data/rows root/pv/data/standby.signal");
});
afterEach(() => removeTree(dir));

it("gives a member's folder to one pod of its ordinal and generation at a time", async () => {
  await settled();
  await mount("member", "g");
  await expect(mount("next", "g")).rejects.toThrow("another pod still uses");
  await volumes.remove("member");
  await expect(mount("old", "f")).rejects.toThrow("not a member on this node");
  await expect(mount("other", "g", "db-0")).rejects.toThrow("not a member on this node");
  await expect(mount("plain")).rejects.toThrow("only the members of db");
  const mounts = await Promise.allSettled([mount("a", "g"), mount("b", "g")]);
  expect(mounts.map(({ status }) => status).toSorted()).toEqual(["fulfilled", "rejected"]);
  expect(files()).toHaveLength(2);
});

it("serves the last leader's folder once its member has ended, and no longer as a standby", async () => {
  become("n1", undefined, "g/n1");
  await expect(settled()).rejects.toThrow("a pod still uses");
  await expect(mount("plain")).rejects.toThrow("data of earlier members");
  await volumes.remove("member");
  await settled();
  await mount("plain");
  expect(files()).toEqual(["./pv/data/rows"]);
  become("n1", "h", "g/n1");
  await expect(mount("seed", "h")).rejects.toThrow("another pod still uses");
  await volumes.remove("plain");
  await mount("seed", "h");
  expect(files()).toEqual(["./pv/data/rows"]);
});

it("gives a former standby an empty folder, and keeps its last one for a day", async () => {
  for (const [id, ended] of Object.entries({ h: "g/n0", i: "h/n0" })) {
    await volumes.remove("member");
    become("n0", id, ended);
    await expect(mount("member", id)).rejects.toThrow("data of earlier members");
    await settled();
    await mount("member", id);
    sh(`touch root/pv/${id}`);
  }
  await expire(join(dir, "root"), "pv", (ms) => Date.now() - ms);
  expect(files()).toEqual(["./_replaced/pv/_standby/old/h", "./pv/i"]);
  await expire(join(dir, "root"), "pv", () => Infinity);
  expect(files()).toEqual(["./pv/i"]);
});

it("keeps for good, and never serves, a folder that the volume has no record of", async () => {
  await volumes.remove("member");
  become("n1", undefined, undefined, "4");
  await settled();
  expect(files()[0]).toBe("./pv/data/rows");
  await expect(mount("plain")).rejects.toThrow("data of earlier members");
  become("n1", undefined, undefined, "1000000004");
  await settled();
  expect(files()[0]).toMatch(/^\.\/_set-aside\/pv-/);
  await expect(mount("plain")).rejects.toThrow("is missing");
});

it("gives a standby no folder that a plain database has left", async () => {
  await volumes.remove("member");
  sh("rm root/_stamps/pv");
  await expect(mount("member", "g")).rejects.toThrow("data of earlier members");
});

it("retires the standby's folder of a volume that is deleted, once no claim has it", async () => {
  await volumes.remove("member");
  for (const phase of ["Bound", "Released"]) {
    volume = { ...volume, metadata: { ...volume.metadata, deletionTimestamp: "t" }, status: { phase } };
    await settled();
    expect(files()[0]).toMatch(phase === "Bound" ? /^\.\/pv\// : /_standby/);
  }
});
