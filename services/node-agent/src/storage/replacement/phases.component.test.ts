/** Goal: a volume has all of its old data or all of the new, whichever step is interrupted. Method: real folders. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume, type Pod, RESTORE_SOURCE } from "@trireme/api";
import { sleep, systemClock } from "@trireme/base";
import { type Replacement, type ReplacementPhase, type VolumeSnapshot } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { removeTree } from "../volumes/mounts.ts";
import { readStamp } from "../volumes/stamps.ts";
import { expire } from "./kept-folders.ts";
import { Phase, type PhaseOptions } from "./phases.ts";
import { Replacer, type ReplacerOptions } from "./replacer.ts";
import { stepSwitch } from "./switch.ts";
import { workspaceOf } from "./workspace.ts";
import { DriverMounts } from "../volumes/driver-mounts.ts";

const DAY_MS = 24 * 3600_000;
const BEFORE_SWITCH = ["Checking", "Preparing", "Confirming"] as const;
const ALL = [...BEFORE_SWITCH, "Switching"] as const;

let dir = "";
let options: PhaseOptions;
let volumes: PersistentVolume[];
let users: Pod[];
/** The script that creates a snapshot's content. */
let content = "";
let listed: Record<string, VolumeSnapshot[]>;

const sh = (script: string, cwd = dir): string => execFileSync("sh", ["-ec", script], { cwd, encoding: "utf8" }).trim();
/** The lines of all files at or below a path. */
const dataOf = (path = "root/pv"): string => sh(`grep -rh . ${path}`);

function volumeAt(path: string, name = "pv", node = "n1"): PersistentVolume {
  const source = { [path.startsWith("root/") ? "local" : "hostPath"]: { path: join(dir, path) } };
  const metadata = { name, labels: { [HOSTNAME_LABEL]: node } };
  return { metadata, spec: { ...source, nodeAffinity: {}, claimRef: { namespace: "ns", name } } };
}

function podWith(claimName: string): Pod {
  const spec = { containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName } }] };
  return { metadata: { name: "p", namespace: "ns", uid: "p" }, spec };
}

async function run(phases: readonly ReplacementPhase[], request: Partial<Replacement> = {}): Promise<Replacement> {
  let state = { id: "r", source: "snapshot", node: "n1", snapshots: [{ id: "s" }], ...request } as Replacement;
  for (const phase of phases)
    state = {
      ...state,
      ...(await new Phase(options, { ...state, phase }, volumes, new AbortController().signal).run()),
    };
  return state;
}

/** Returns the volumes whose data was reported as discarded. */
async function freeDisk(informer: object): Promise<string[]> {
  const reported: string[] = [];
  const parts = { informer, onDiscarded: (name: string) => reported.push(name), log: silentLogger };
  const replacer = new Replacer({ ...options, ...parts } as unknown as ReplacerOptions);
  for (const item of await replacer.stock().list()) await item.remove(Infinity);
  return reported;
}

beforeEach(() => {
  dir = realpathSync(mkdtempSync(join(tmpdir(), "trireme-replacement-")));
  // Flushing a shared disk is slow.
  sh("mount -t tmpfs t $PWD");
  sh("mkdir -p root/pv; echo old >root/pv/before");
  volumes = [volumeAt("root/pv")];
  users = [];
  content = "mkdir -p data/sub; echo new >data/sub/after";
  listed = { pv: [{ id: "s", at: 0 }] };
  options = {
    node: "n1",
    localPathRoot: join(dir, "root"),
    volumes: { usersOf: async () => users.map(({ metadata }) => metadata.uid!) },
    drivers: new DriverMounts(join(dir, "kubelet"), () => users),
    pods: { list: () => users },
    informer: { revision: 1, list: () => volumes },
    store: {
      list: async ({ metadata }) => listed[metadata.name] ?? [],
      restore: async (_volume, _id, target) => void sh(content, target),
      save: async (_volume, _source, { at }) => ({ id: "sent", at, places: [], problem: undefined }),
    },
    hasRoom: async () => true,
    readVolume: async () => undefined,
    onSetAside() {},
    clock: systemClock,
  };
});
afterEach(() => removeTree(dir));

describe.each([
  ["a volume", "root/pv", ":", false],
  ["a file", "acme.json", "echo old >acme.json", false],
  ["a folder on another disk", "disk/db", "mkdir disk; mount -t tmpfs t disk; cp -r root/pv disk/db", false],
  ["a mount point", "disk", "mkdir disk; mount -t tmpfs t disk; cp root/pv/* disk", true],
  ["a project's folder", "app", "cp -r root/pv app; touch app/compose.yaml; ln -s $PWD/root/pv app/sub", true],
])("%s", (_, path, setUp, staysInPlace) => {
  it.each([0, 1, 2])(
    "is switched once after a crash that follows %i steps, and an undo returns to it",
    async (steps) => {
      sh(setUp);
      volumes = [volumeAt(path)];
      if (path === "acme.json") content = "echo new >data";
      const inode = sh(`stat -c %i ${path}`);
      // The agent dies before each report.
      await run(BEFORE_SWITCH.flatMap((phase) => (steps === 0 ? [phase, phase] : phase)));
      expect(dataOf(path)).toBe("old");
      const workspace = await workspaceOf(options.localPathRoot, "pv", "r");
      const live = { path: join(dir, path), outer: undefined };
      for (let step = 0; step < steps; step++) await stepSwitch({ live, workspace, fresh: join(workspace, "new") });
      if (staysInPlace && steps === 1) sh(`rm ${path}/*; echo half >${path}/copied`);
      await run(["Switching", "Switching"]);
      expect([dataOf(path), dataOf(`${workspace}/old`)]).toEqual(["new", "old"]);
      expect(sh(`stat -c %i ${path}`) === inode).toBe(staysInPlace);
      expect(await readStamp(options.localPathRoot, "pv")).toEqual(path === "root/pv" ? { epoch: 1 } : undefined);
      if (steps < 2) return;

      await expire(options.localPathRoot, "pv", (ms) => Date.now() - ms);
      await run(ALL, { id: "undo", source: "kept", ref: "r" });
      const kept = await workspaceOf(options.localPathRoot, "pv", "undo");
      expect([dataOf(path), dataOf(`${kept}/old`), dataOf()]).toEqual(["old", "new", "old"]);
      await expire(options.localPathRoot, "pv", (ms) => Date.now() + 2 * DAY_MS - ms);
      expect([workspace, kept].filter((one) => existsSync(one))).toEqual([]);
    },
  );
});

it("restores a single file of another claim into a volume, under the name of its path", async () => {
  const original = { ...volumeAt("app.conf", "original"), status: { phase: "Bound" } } as PersistentVolume;
  volumes[0]!.metadata.annotations = { [RESTORE_SOURCE]: "ns/original" };
  options = { ...options, informer: { revision: 1, list: () => [...volumes, original] } };
  content = "echo new >target-of-a-link";
  await run(ALL);
  expect(sh("grep -r . root/pv")).toBe("root/pv/app.conf:new");
});

it.each<[string, string, Partial<Replacement>, (() => unknown)?]>([
  ["a mistyped snapshot", 'no snapshot "typo"', { ref: "typo" }],
  ["a snapshot that is a link", "not a volume's data", {}, () => (content = "ln -s / data")],
  ["a file in place of a folder", "not both folders", {}, () => (content = "touch data")],
  ["a short disk", "no room", {}, () => (options = { ...options, hasRoom: async () => false })],
  ["an import without --replace", "is not empty", { source: "upload", ifEmpty: true }],
  ["half of an upload", "incomplete", { source: "upload" }, () => sh("mkdir -p root/_set-aside/pv/r/upload/data")],
  ["an undo that comes too late", "keeps no data", { source: "kept", ref: "gone" }],
  ["a mount inside", "mount point", {}, () => sh("mkdir root/pv/m; mount -t tmpfs t root/pv/m")],
  ["a folder with the node's data", "node's own data", {}, () => (volumes = [volumeAt("")])],
  ["a pod that would keep running", "through another volume", {}, () => users.push(podWith("inner"))],
])("fails before any pod stops: %s", async (_, reason, request, change) => {
  change?.();
  await expect(run(["Checking", "Preparing"], request)).rejects.toThrow(reason);
  expect(dataOf()).toBe("old");
});

it.each(BEFORE_SWITCH)("does not repeat a request that ran before: %s", async (phase) => {
  await run(ALL);
  await expect(run([phase])).rejects.toThrow("already been");
  expect(dataOf("root/_set-aside")).toBe("old");
});

it.each(["upload/data", "unchecked", "new"])("completes an import whose data a crash has left in %s", async (path) => {
  await run(["Checking"], { source: "upload" });
  sh(`cd root/_set-aside/pv/r; touch upload/complete; mkdir ${path}; echo new >${path}/after`);
  await run(ALL.slice(1), { source: "upload" });
  expect(dataOf()).toBe("new");
});

it("takes an older snapshot in place of an unreachable one only if it is named", async () => {
  volumes[0]!.status = { data: { copies: { snapshots: [{ id: "t", at: DAY_MS }] } } };
  await expect(run(["Checking"])).rejects.toThrow("--snapshot s");
  await run(["Checking"], { ref: "s" });
});

it.each([
  ["is dated in the future", Date.now() + DAY_MS, {}],
  ["has granted snapshots", 2 * DAY_MS, { "backup.trireme.dev/restore-source": "ns/pv" }],
])("does not select between snapshots if one %s", async (reason, at, annotations) => {
  Object.assign(volumes[0]!.metadata, { annotations, creationTimestamp: "1970-01-02T00:00:00Z" });
  listed["pv"]!.unshift({ id: "t", at });
  await expect(run(["Checking"])).rejects.toThrow(new RegExp(`${reason}.*--snapshot t.*--snapshot s`));
});

it("uses nothing of an interrupted download", async () => {
  const whole = content;
  content = "mkdir data; echo half >data/part; false";
  await expect(run(ALL)).rejects.toThrow("failed");
  content = whole;
  await run(ALL);
  expect(dataOf()).toBe("new");
});

it.each(["SendingChanges", "Confirming", "Switching"] as const)(
  "waits for a pod that still writes: %s",
  async (phase) => {
    users.push(podWith("pv"));
    await run(["Checking", "Preparing"]);
    await expect(run([phase])).rejects.toThrow("a pod still uses");
  },
);

it("restores several volumes from the newest instant that all have, also on an empty disk", async () => {
  volumes.push(volumeAt("home/ada/data", "other"));
  listed = { pv: [3, 1].map((at) => ({ id: `a${at}`, at })), other: [2, 1].map((at) => ({ id: `b${at}`, at })) };
  await expect(run(ALL, { ref: "a3" })).rejects.toThrow("of one instant");
  expect((await run(ALL)).snapshots).toMatchObject([{ id: "a1" }, { id: "b1" }]);
  expect([dataOf(), dataOf("home/ada/data")]).toEqual(["new", "new"]);
});

it("does not follow a link that a pod has put in place of a folder", async () => {
  sh("mkdir outer; ln -s ../root/pv outer/inner");
  volumes = [volumeAt("outer/inner")];
  options = { ...options, informer: { revision: 1, list: () => [volumeAt("outer", "outer")] } };
  await expect(run(ALL)).rejects.toThrow("leads out of the volume");
});

it("keeps the oldest and the two newest folders for a day", async () => {
  sh("for id in 1 2 3 4 5; do mkdir -p root/_set-aside/pv/$id/old; sleep 0.02; done");
  await expire(options.localPathRoot, "pv", (ms) => Date.now() + DAY_MS - 60_000 - ms);
  expect(readdirSync(join(dir, "root/_set-aside/pv"))).toEqual(["1", "4", "5"]);
});

it("stamps the new folder with the next epoch, by which it knows a switch that a restored record repeats", async () => {
  volumes[0]!.status = { data: { epoch: 4 } };
  await run(ALL);
  expect(await readStamp(options.localPathRoot, "pv")).toEqual({ epoch: 5 });
  volumes[0]!.status = { data: { epoch: 1 } };
  await expire(options.localPathRoot, "pv", () => Infinity);
  await run(["Switching"]);
  expect(await readStamp(options.localPathRoot, "pv")).toEqual({ epoch: 5 });
});

it.each([
  [{ operation: { phase: "Switching" } }, true],
  [{ operation: { phase: "Failed" }, isTorn: true }, true],
  [{ home: "n1", check: { phase: "Waiting" } }, true],
  [{ operation: { phase: "Done" } }, false],
])("a short disk frees no folder that a switch needs: %j", async (state, isKept) => {
  await run(ALL);
  const volume = { metadata: { name: "pv" }, spec: { nodeAffinity: {} }, status: { data: state } };
  expect(await freeDisk({ hasSynced: true, get: () => volume })).toEqual(isKept ? [] : ["pv"]);
  expect(existsSync(join(dir, "root/_set-aside/pv/r/old"))).toBe(isKept);
});

it("a short disk frees no folder that a request has come to need since it was listed", async () => {
  await run(ALL);
  const data = { operation: { phase: "Done" } };
  const volume = { metadata: { name: "pv" }, spec: { nodeAffinity: {} }, status: { data } };
  const parts = { informer: { hasSynced: true, get: () => volume }, log: silentLogger };
  const [item] = await new Replacer({ ...options, ...parts } as unknown as ReplacerOptions).stock().list();
  data.operation.phase = "Switching";
  await item!.remove(Infinity);
  expect(dataOf("root/_set-aside")).toBe("old");
});

it("an agent removes no folder before it has listed the volumes", async () => {
  await run(ALL);
  await freeDisk({ hasSynced: false, get: () => undefined });
  expect(dataOf("root/_set-aside")).toBe("old");
});

it("a short disk frees no folder on another disk", async () => {
  sh("mkdir disk; mount -t tmpfs t disk; cp -r root/pv disk/db");
  volumes = [volumeAt("disk/db")];
  await run(ALL);
  await freeDisk({ hasSynced: true, get: () => undefined });
  expect(dataOf("disk/.tri-db_r")).toBe("old");
  await expire(options.localPathRoot, "pv", (ms) => Date.now() - ms);
  expect(sh("cd disk/.tri-db_r; stat -c %a .; cat .gitignore")).toBe("755\n*");
});

it("a move sends no empty folder in place of a missing one", async () => {
  Object.assign(volumes[0]!.metadata, { annotations: { "trireme.dev/has-data": "true" } });
  sh("rm -r root/pv");
  await expect(run(["Sending"], { source: "move" })).rejects.toThrow("is missing");
});

it("a move reads all files again once the pods have stopped", async () => {
  const save = vi.spyOn(options.store, "save");
  await run(["Sending", "SendingChanges"], { source: "move" });
  expect(save.mock.calls.map((call) => call[2])).toMatchObject([{ isDraft: true }, { rereadsAll: true }]);
});

describe("the last transfer of a move with three volumes", () => {
  /** The uploads that have begun, by volume. */
  let uploads: Map<string, PromiseWithResolvers<void>>;

  beforeEach(() => {
    sh("mkdir root/b root/c");
    volumes.push(volumeAt("root/b", "b"), volumeAt("root/c", "c"));
    uploads = new Map();
    options.store.save = async ({ metadata: { name } }, _source, { at }) => {
      await uploads.set(name, Promise.withResolvers()).get(name)!.promise;
      return { id: `of-${name}`, at, places: [], problem: undefined };
    };
  });

  it("sends two at once, and lists their snapshots in the order of the volumes", async () => {
    const sending = run(["SendingChanges"], { source: "move" });
    await expect.poll(() => [...uploads.keys()].toSorted()).toEqual(["b", "pv"]);
    uploads.get("b")!.resolve();
    await expect.poll(() => uploads.has("c")).toBe(true);
    for (const name of ["c", "pv"]) uploads.get(name)!.resolve();
    expect((await sending).snapshots).toMatchObject([{ id: "of-pv" }, { id: "of-b" }, { id: "of-c" }]);
  });

  it("fails only once the other upload has ended, so that a retry does not overlap it", async () => {
    const failure = run(["SendingChanges"], { source: "move" }).catch((error: Error) => error.message);
    await expect.poll(() => uploads.size).toBe(2);
    uploads.get("b")!.reject(new Error("no holder"));
    expect(await Promise.race([failure, sleep(100)])).toBeUndefined();
    uploads.get("pv")!.resolve();
    expect([await failure, uploads.has("c")]).toEqual(["no holder", false]);
  });
});

it("requests the room of all volumes before the first download", async () => {
  sh("mkdir root/other");
  volumes.push(volumeAt("root/other", "other"));
  const requests: number[] = [];
  options = { ...options, hasRoom: async (_, bytes) => requests.push(bytes) > 0 };
  const snapshots = [3, 4].map((bytes) => ({ id: "s", at: 0, bytes }));
  await run(["Checking", "Preparing"], { isFromCopies: true, snapshots });
  expect(requests[0]).toBe(7);
});

it("ends a download during which the disk fills up", async () => {
  let hasRoom = true;
  const restore = async (_volume: unknown, _id: string, _target: string, signal: AbortSignal): Promise<void> => {
    hasRoom = false;
    await expect.poll(() => signal.aborted).toBe(true);
  };
  options = { ...options, hasRoom: async () => hasRoom, store: { ...options.store, restore } };
  await expect(run(["Checking", "Preparing"])).rejects.toThrow("no room for another copy");
  expect(dataOf()).toBe("old");
});
