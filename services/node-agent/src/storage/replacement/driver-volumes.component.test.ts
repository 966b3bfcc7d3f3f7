/** Goal: the phases keep their guarantees for a driver volume. Method: a tmpfs, mounted where a driver would mount it. */
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { PersistentVolume, Pod } from "@trireme/api";
import { sleep, systemClock } from "@trireme/base";
import { type Replacement, type ReplacementPhase, VOLUME_HAS_DATA, mountPodName } from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { DriverMounts } from "../volumes/driver-mounts.ts";
import { removeTree } from "../volumes/mounts.ts";
import { Phase, type PhaseOptions } from "./phases.ts";

const BEFORE_SWITCH = ["Checking", "Preparing", "Confirming"] as const;
const TIMES = { mountMs: 50, replyMs: 60_000, pollMs: 10, probeMs: 1000 };
const claimRef = { namespace: "ns", name: "data", uid: "c" };
const DISK: PersistentVolume = {
  metadata: { name: "disk" },
  spec: { claimRef, csi: { driver: "d", volumeHandle: "h" } },
};
const MOVE = { source: "class" } as const;
const { signal } = new AbortController();

let dir = "";
let content = "";
let pods: Pod[];
let local: PersistentVolume;
let options: PhaseOptions;

const sh = (script: string, cwd = dir): string => execFileSync("sh", ["-ec", script], { cwd, encoding: "utf8" }).trim();
const dataOf = (path = "disk"): string => sh(`grep -rh . ${path}`);
const pathOf = (pod = mountPodName("c")): string => `${dir}/pods/${pod}/volumes/kubernetes.io~csi/disk/mount`;

function mount(name = mountPodName("c"), namespace = "ns"): void {
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  pods.push({ metadata: { name, namespace, uid: name }, spec: { containers: [], volumes } });
  sh(`mkdir -p ${pathOf(name)}; mount --bind --make-private disk ${pathOf(name)}`);
}

async function run(phases: readonly ReplacementPhase[], request: Partial<Replacement> = {}, volumes = [DISK]) {
  const state = { id: "r", source: "snapshot", node: "n1", snapshots: [{ id: "s" }], ...request } as Replacement;
  for (const phase of phases) await new Phase(options, { ...state, phase }, volumes, signal).run();
}

beforeEach(() => {
  dir = realpathSync(mkdtempSync(join(tmpdir(), "trireme-driver-")));
  sh("mount -t tmpfs t $PWD");
  sh("mkdir -p disk root/local; mount -t tmpfs -o size=1m t disk; echo old >disk/before");
  pods = [];
  content = "mkdir data; echo new >data/after";
  local = {
    metadata: { name: "local", annotations: { [VOLUME_HAS_DATA]: "true" } },
    spec: { claimRef, local: { path: `${dir}/root/local` } },
  };
  options = {
    node: "n1",
    localPathRoot: join(dir, "root"),
    volumes: { usersOf: async () => [] },
    drivers: new DriverMounts(dir, () => pods, TIMES),
    pods: { list: () => pods },
    informer: { revision: 1, list: () => [] },
    store: {
      list: async () => [{ id: "s", at: 0 }],
      restore: async (_volume, _id, target) => void sh(content, target),
      save: async () => expect.unreachable(),
    },
    hasRoom: async () => true,
    readVolume: async () => undefined,
    onSetAside() {},
    clock: systemClock,
  };
});
afterEach(() => removeTree(dir));

it("restores a volume that arrives late, finishes an interrupted switch, and undoes it", async () => {
  await run(["Checking", "Preparing"]);
  mount();
  await run(["Confirming"]);
  sh(`umount ${pathOf()}`);
  await expect(run(["Switching"])).rejects.toThrow("no pod could mount");
  sh("rm disk/*; echo half >disk/copied");
  mount();
  await run(["Switching", "Switching"]);
  expect(dataOf()).toBe("new");
  await run(["Checking", "Confirming", "Switching"], { id: "undo", source: "kept", ref: "r" });
  expect([sh("ls -A disk"), dataOf("root/_set-aside/disk/undo/old")]).toEqual(["before", "new"]);
});

it.each([
  ["3777", "755"],
  ["755", "3775"],
])("restores the sticky and setgid bits exactly, with a root of mode %s and one of %s", async (before, after) => {
  const modesIn = (path: string): string => sh("stat -c %a . plain sticky", join(dir, path));
  const fill = (mode: string): string => `mkdir plain sticky; chmod 00755 plain; chmod 01777 sticky; chmod 00${mode} .`;
  sh(fill(before), join(dir, "disk"));
  // New folders inherit this bit.
  sh("chmod g+s root");
  content = `mkdir data; cd data; ${fill(after)}`;
  mount();
  await run([...BEFORE_SWITCH, "Switching"]);
  expect.soft(modesIn("disk")).toBe(`${after}\n755\n1777`);
  expect.soft(modesIn("root/_set-aside/disk/r/old")).toBe(`${before}\n755\n1777`);
});

it.each<[string, string, () => unknown, Partial<Replacement>?]>([
  ["data that does not fit", "no room", () => (content += "; head -c 2M /dev/zero >data/large")],
  ["a single file", "not a folder", () => (content = "echo new >data")],
  ["a share that root cannot write", "no_root_squash", () => sh("mount -o remount,ro disk")],
  ["a volume that should be empty", "is not empty", () => {}, { ifEmpty: true }],
  ["the mount of a deleted pod", "still uses", () => [mount("db"), pods.pop()]],
])("stops before the switch for %s", async (_, reason, setUp, request) => {
  await run(["Checking"], request);
  mount();
  setUp();
  await expect(run(["Preparing", "Confirming"], request)).rejects.toThrow(reason);
  expect(dataOf()).toBe("old");
});

it("moves a write that has changed neither size nor time, once the writer is gone", async () => {
  mount();
  mount("db");
  sh("chown 70:70 disk; chmod 700 disk; touch -d @1 disk/before; echo gone >disk/other");
  await expect(run(BEFORE_SWITCH, MOVE, [DISK, local])).rejects.toThrow("still uses");
  sh(`echo new >disk/before; touch -d @1 disk/before; rm disk/other; umount ${pathOf("db")}`);
  await run(["Confirming"], MOVE, [DISK, local]);
  expect([dataOf("root/local"), sh("stat -c '%u %a' root/local"), dataOf()]).toEqual(["new", "70 700", "new"]);
});

it("moves nothing onto a volume with data", async () => {
  mount();
  await expect(run(BEFORE_SWITCH, MOVE, [local, DISK])).rejects.toThrow("has data");
  expect(dataOf()).toBe("old");
});

it("takes neither an unmounted folder nor the mount of another tenant for the volume", async () => {
  mount();
  const unmount = async (path: string): Promise<string> => sh(`umount ${path}`);
  await expect(options.drivers.use(DISK, signal, unmount)).rejects.toThrow("was unmounted");
  mount("thief", "other");
  expect(await options.drivers.pathsOf(DISK)).toEqual([]);
});

it("does not take a mount inside of another volume for the volume", async () => {
  mount();
  const inner = pathOf(`thief/volumes/kubernetes.io~nfs/export/pods/${mountPodName("c")}`);
  sh(`mkdir -p ${inner}; mount -t tmpfs t ${inner}`);
  expect([await options.drivers.pathsOf(DISK), await options.drivers.isUsed(DISK)]).toEqual([[pathOf()], false]);
});

it("releases the mount when its pod ends", async () => {
  mount("db");
  const work = (_: string, aborted: AbortSignal): Promise<void> => sleep(pods.splice(0).length * 60_000, aborted);
  await expect(options.drivers.use(DISK, signal, work)).rejects.toThrow("was unmounted");
});

it("fails on a mount that hangs", async () => {
  mount();
  options = { ...options, drivers: new DriverMounts(dir, () => pods, { ...TIMES, replyMs: 100 }) };
  // No daemon reads this descriptor.
  const fuse = openSync("/dev/fuse", "r+");
  const args = ["-ic", "-t", "fuse", "-o", "fd=0,rootmode=40000,user_id=0,group_id=0", "dead", pathOf()];
  execFileSync("mount", args, { stdio: [fuse] });
  await expect(run(BEFORE_SWITCH).finally(() => closeSync(fuse))).rejects.toThrow("volume data does not respond");
});
