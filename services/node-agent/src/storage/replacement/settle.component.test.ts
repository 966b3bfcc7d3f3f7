/** Goal: a node serves a folder only in its epoch, and deletes none with writes of its own. Method: real folders. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type EndedEpoch, type Node, type PersistentVolume, type Pod } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import * as x from "@trireme/contracts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { EnvironmentSources } from "../../model/spec/environment.ts";
import { removeTree } from "../volumes/mounts.ts";
import { Volumes, type VolumesOptions } from "../volumes/volumes.ts";
import { readStamp, writeStamp } from "../volumes/stamps.ts";
import { reportFolders } from "./folder-report.ts";
import { expire } from "./kept-folders.ts";
import { settle } from "./settle.ts";

let dir = "";
let volume: PersistentVolume;
let volumes: Volumes;

const sh = (script: string): string => execFileSync("sh", ["-ec", script], { cwd: dir, encoding: "utf8" }).trim();
const files = (): string[] => sh("cd root; find . -type f | sort").split("\n").filter(Boolean);
const root = (): string => join(dir, "root");

/** Returns the paths that were reported as set aside. */
async function settled(cached = volume): Promise<string[]> {
  const reported: string[] = [];
  const folders = {
    node: "n1",
    localPathRoot: root(),
    volumes,
    pods: { list: () => [] },
    readVolume: async () => ({ volume, revision: 5 }),
    onSetAside: (_: unknown, path: string) => void reported.push(path),
    clock: { now: () => 3000 },
  };
  await settle(folders, { volume: cached, revision: 5 });
  return reported;
}

/** Returns the annotations that the node writes. */
async function report(): Promise<Record<string, string>> {
  let written = {};
  const patch = async (_: string, { body }: { body: Node }) => (written = body.metadata.annotations!);
  const client = { resource: () => ({ patch }) } as unknown as ApiClient;
  const informer = { list: () => [volume], revision: 5 };
  await reportFolders({ client, informer, localPathRoot: root() }, { metadata: { name: "n1" } });
  return written;
}

type End = Omit<EndedEpoch, "epoch">;
const led = (home: string, generation?: string): End => ({ home, outcome: "Continued", generation });

/** Sets the state of the volume after the epochs `ends`. This node is n1, and has the member db-1 of `id`. */
function become(home: string, id?: string, ...ends: End[]): void {
  const members = ["n0", "n1"].map((node) => ({ node, token: node }));
  const annotations = { "pv.kubernetes.io/provisioned-by": x.LOCAL_PATH_PROVISIONER, [x.VOLUME_HAS_DATA]: "true" };
  const path = join(dir, home === "n1" ? "root" : "elsewhere", "pv");
  volume = {
    metadata: { name: "pv", resourceVersion: "5", annotations },
    spec: { local: { path }, nodeAffinity: {}, claimRef: { namespace: "ns", name: "data" } },
    status: { data: { home, epoch: ends.length, ended: ends.map((end, epoch) => ({ ...end, epoch })) } },
  };
  if (id) volume = x.withGeneration(volume, { id, workload: "db", members, phase: "Running" });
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
  become("n1", undefined, led("n1", "g"));
  await expect(settled()).rejects.toThrow("a pod still uses");
  await expect(mount("plain")).rejects.toThrow("current epoch");
  await volumes.remove("member");
  await settled();
  await mount("plain");
  expect(files()).toEqual(["./pv/data/rows"]);
  become("n1", "h", led("n1", "g"), led("n1"));
  await settled();
  await expect(mount("seed", "h")).rejects.toThrow("another pod still uses");
  await volumes.remove("plain");
  await mount("seed", "h");
  expect(files()).toEqual(["./pv/data/rows"]);
});

it("gives a former standby an empty folder, and keeps its last one for a day", async () => {
  for (const [id, ended] of Object.entries({ h: [led("n0", "g")], i: [led("n0", "g"), led("n0", "h")] })) {
    await volumes.remove("member");
    become("n0", id, ...ended);
    await expect(mount("member", id)).rejects.toThrow("current epoch");
    await settled();
    await mount("member", id);
    sh(`touch root/pv/${id}`);
  }
  await expire(join(dir, "root"), "pv", (ms) => Date.now() - ms);
  expect(files()).toEqual(["./_set-aside/pv/_standby/old/h", "./pv/i"]);
  await expire(join(dir, "root"), "pv", () => Infinity);
  expect(files()).toEqual(["./pv/i"]);
});

it("keeps for good, and never serves, a folder that the volume has no record of", async () => {
  await volumes.remove("member");
  become("n1", undefined, led("n0", "another generation with the same epoch"));
  await expect(mount("plain")).rejects.toThrow("current epoch");
  await settled();
  await expire(root(), "pv", () => Infinity);
  expect(files()[0]).toMatch(/^\.\/_set-aside\/pv\/_unsaved_/);
  await expect(mount("plain")).rejects.toThrow("is missing");
});

it("moves no folder by a cache that is older than its stamp", async () => {
  await volumes.remove("member");
  await settled(x.withCopies(volume, { standbys: undefined }));
  expect(files()[0]).toBe("./pv/data/rows");
});

it("gives a standby no folder that a plain database has left", async () => {
  await volumes.remove("member");
  sh("rm root/_stamps/pv");
  await expect(mount("member", "g")).rejects.toThrow("current epoch");
});

it("retires the standby's folder of a volume that is deleted, once no claim has it", async () => {
  await volumes.remove("member");
  for (const phase of ["Bound", "Released"]) {
    volume = {
      ...volume,
      metadata: { ...volume.metadata, deletionTimestamp: "t" },
      status: { ...volume.status, phase },
    };
    await settled();
    expect(files()[0]).toMatch(phase === "Bound" ? /^\.\/pv\// : /_standby/);
  }
});

describe("a plain folder", () => {
  const at = (seconds: number): string => `1970-01-01T00:00:0${seconds}Z`;
  const UNEXPLAINED = `_unsaved_${at(0)}_${at(3)}`;

  beforeEach(async () => {
    await volumes.remove("member");
    sh("rm root/_stamps/pv root/pv/data/standby.signal");
    become("n1");
    await mount("plain");
  });

  it("is stamped by its first mount", async () => expect(await readStamp(root(), "pv")).toEqual({ epoch: 0 }));

  it.each<[string, End, string, "expires" | "stays" | "is announced"]>([
    ["has sent it", { home: "n1", outcome: "Replaced", request: "r" }, "r", "expires"],
    ["was lost before a restore", { home: "n1", outcome: "Abandoned" }, `_unsaved_${at(3)}`, "stays"],
    [
      "was lost before a failover",
      { home: "n1", outcome: "Abandoned", lost: { from: 1000, to: 2000 } },
      `_unsaved_${at(1)}_${at(2)}`,
      "is announced",
    ],
    ["has got an older disk back", { home: "n1", outcome: "Replaced" }, UNEXPLAINED, "is announced"],
    ["is not in the record", { home: "n2", outcome: "Replaced", request: "r" }, UNEXPLAINED, "is announced"],
  ])("is set aside if this node %s", async (_, end, id, fate) => {
    become("n0", undefined, led("n1"), end);
    await expect(settled()).rejects.toThrow("still uses");
    await volumes.remove("plain");
    expect(await settled()).toEqual(fate === "expires" ? [] : [join(root(), "_set-aside/pv", id, "old")]);
    expect(files()).toEqual([`./_set-aside/pv/${id}/old/data/rows`]);
    expect((await report())[x.SET_ASIDE]).toBe(fate === "is announced" ? `pv/${id}` : undefined);
    await expire(root(), "pv", () => Infinity);
    expect(files()).toHaveLength(fate === "expires" ? 0 : 1);
  });

  it("does not replace the data that an earlier request of the same id has kept", async () => {
    sh("mkdir -p root/_set-aside/pv/r/old");
    await volumes.remove("plain");
    become("n0", undefined, { home: "n1", outcome: "Replaced", request: "r" });
    await settled();
    expect(files()).toEqual([`./_set-aside/pv/${UNEXPLAINED}/old/data/rows`]);
  });

  it("that is newer than a restored record stays and is reported, until a person has chosen another", async () => {
    await volumes.remove("plain");
    await writeStamp(root(), "pv", { epoch: 2 });
    await expect(mount("plain")).rejects.toThrow("current epoch");
    become("n0");
    volume = x.withRecord(volume, { confirmedRevision: -1e9 });
    expect(await settled()).toEqual([]);
    expect(await report()).toMatchObject({ [x.NEWER_FOLDERS]: "pv=2", [x.FOLDERS_CHECKED]: "5" });
    become("n0");
    expect(await settled()).toEqual([expect.stringContaining(UNEXPLAINED)]);
  });

  it("is reported while no volume has its name or its path", async () => {
    volume = { ...volume, metadata: { ...volume.metadata, name: "another" } };
    expect(await report()).toEqual({});
    become("n0");
    expect(await report()).toEqual({});
    volume = { ...volume, metadata: { ...volume.metadata, name: "another" } };
    expect(await report()).toMatchObject({ [x.ORPHANED_FOLDERS]: "pv" });
    sh("rm -r root/pv");
    expect(await report()).toEqual({});
  });

  it("without a stamp is kept for good on another node than the home, unless it is empty", async () => {
    await volumes.remove("plain");
    sh("rm root/_stamps/pv");
    become("n0", undefined, { home: "n1", outcome: "Replaced", request: "r" });
    expect(await settled()).toEqual([expect.stringContaining(UNEXPLAINED)]);
    sh("mkdir root/pv");
    expect(await settled()).toEqual([]);
  });

  it("keeps its stamp while it is torn", async () => {
    become("n1", undefined, led("n1"));
    volume = x.withRecord(volume, { isTorn: true });
    await settled();
    expect(await readStamp(root(), "pv")).toEqual({ epoch: 0 });
  });

  it("stays while it is being switched", async () => {
    await volumes.remove("plain");
    become("n0");
    volume = x.withRecord(volume, { operation: { phase: "Switching" } as x.Replacement });
    expect(await settled()).toEqual([]);
  });
});
