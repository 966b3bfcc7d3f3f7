import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { PersistentVolume, Pod } from "@trireme/api";
import { ManualClock, systemClock } from "@trireme/base";
import { clusterSettings } from "@trireme/extensions";
import { Repository } from "@trireme/machine";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { directoryStore } from "../../../testing/directory-store.ts";
import { VolumeBackups, type VolumeBackupsOptions } from "./volume-backups.ts";
import { PodPauses } from "../../runtime/pod-pauses.ts";
import { Staging } from "./staging.ts";

const NAME = "pvc-1";
/** Generous, because restic's first run benchmarks the CPU to calibrate its key derivation. */
const TIMEOUT_MS = 60_000;

let work = "";
let events: string[] = [];
const agents: VolumeBackups[] = [];

beforeEach(() => {
  work = mkdtempSync(join(tmpdir(), "trireme-backups-"));
  events = [];
});
afterEach(() => {
  vi.restoreAllMocks();
  for (const agent of agents.splice(0)) agent.stop();
  rmSync(work, { recursive: true });
});

/** Starts backups on a node that has one volume annotated with `task`. Tests may add to `volumes`. */
function start(node: string, task: string, changes: object = {}) {
  const localPathRoot = join(work, node);
  const path = join(localPathRoot, NAME);
  mkdirSync(path, { recursive: true });
  const volume: PersistentVolume = {
    metadata: {
      name: NAME,
      labels: { "kubernetes.io/hostname": node },
      annotations: { "pv.kubernetes.io/provisioned-by": "trireme.dev/local-path", "trireme.dev/volume-task": task },
    },
    spec: { claimRef: { namespace: "ns", name: "data", uid: "u" }, local: { path } },
  };
  const outer = { metadata: { name: "outer" }, spec: { hostPath: { path: join(work, "data") } } };
  const volumes: PersistentVolume[] = [volume, outer];
  const patch = async (_: string, { body }: { body: PersistentVolume }): Promise<PersistentVolume> => {
    Object.assign(volume.metadata.annotations!, body.metadata.annotations);
    return volume;
  };
  const record = (_: unknown, reason: string, message: string): void => void events.push(`${reason}: ${message}`);
  const agent = new VolumeBackups({
    client: { resource: () => ({ patch }) },
    informer: {
      hasSynced: true,
      list: () => volumes,
      onChange: (listener: (change: object) => void) => {
        listener({ type: "added", object: volume });
        return () => {};
      },
    },
    pods: { hasSynced: true, list: () => [], onChange: () => () => {} },
    pauses: new PodPauses("/none", []),
    staging: new Staging(join(work, "staging"), async () => ({ bytes: 0, inodes: 0 })),
    hooks: { around: (_: unknown, save: () => Promise<void>) => save() },
    settings: () => clusterSettings({ "backup.repository": work, "backup.schedule": "none" }),
    store: directoryStore(work),
    events: { normal: record, warning: record },
    node,
    localPathRoot,
    clock: systemClock,
    log: { info() {}, warn() {} },
    ...changes,
  } as unknown as VolumeBackupsOptions);
  agents.push(agent);
  agent.start();
  return { path, volume, volumes };
}

it(
  "restic cannot reach the node's files through a link in a volume",
  async () => {
    writeFileSync(join(work, "key"), "");
    const { path, volume } = start("n1", "backup now");
    symlinkSync(work, join(path, "swapped"));
    // The result of a won race: restic opens a path whose parent has become a link.
    const { start: run } = Repository.prototype as unknown as { start: (args: string[], access: unknown) => unknown };
    vi.spyOn(Repository.prototype as unknown as { start: typeof run }, "start").mockImplementation(function (
      this: unknown,
      args,
      access,
    ) {
      return run.call(
        this,
        args.map((arg) => (arg === `./${NAME}` ? `${arg}/swapped/key` : arg)),
        access,
      );
    });
    await vi.waitFor(() => expect(events).not.toEqual([]), TIMEOUT_MS);
    expect(events[0]).toMatch(/^VolumeBackupFailed: .*swapped.key does not exist/s);
    expect(volume.metadata.annotations).not.toHaveProperty(["backup.trireme.dev/snapshots"]);
  },
  TIMEOUT_MS,
);

it.each([
  ["is saved", (path: string) => mkdirSync(path), /^VolumeBackedUp/],
  [
    "is not saved if it is a link to the node's files",
    (path: string) => symlinkSync("../n1", path),
    /leads out of the volume/,
  ],
])(
  "a folder inside of another volume %s",
  async (_, create, event) => {
    const path = join(work, "data/uploads");
    mkdirSync(join(work, "data"));
    create(path);
    const { volume } = start("n1", "backup now");
    Object.assign(volume, { spec: { claimRef: volume.spec.claimRef, hostPath: { path } } });
    Object.assign(volume.metadata.annotations!, { "backup.trireme.dev/folder": "true" });
    await vi.waitFor(() => expect(events).not.toEqual([]), TIMEOUT_MS);
    expect(events[0]).toMatch(event);
  },
  TIMEOUT_MS,
);

it("starts the backup of another namespace while those of one hang, and reuses the slot of a failed one", async () => {
  const started = new Map<string, (error: Error) => void>();
  const acquire = (name: string) => new Promise((_, reject) => started.set(name, reject));
  const users: Pod[] = [];
  const pods = { hasSynced: true, list: () => users, onChange: () => () => {} };
  const { volume, volumes } = start("n1", "backup now", { pods, staging: { acquire, async discard() {} } });
  for (const [name, namespace] of Object.entries({ "pvc-2": "ns", "pvc-3": "ns", "pvc-4": "ns", "pvc-5": "other" })) {
    const spec = { claimRef: { namespace, name, uid: name }, local: { path: join(work, "n1", name) } };
    volumes.push({ metadata: { ...volume.metadata, name }, spec });
    // The volumes of a namespace that no pod uses would form one backup.
    const mounted = [{ name, persistentVolumeClaim: { claimName: name } }];
    users.push({ metadata: { namespace, name }, spec: { containers: [], volumes: mounted } });
  }
  await expect.poll(() => [...started.keys()].toSorted()).toEqual([NAME, "pvc-2", "pvc-5"]);
  started.get(NAME)!(new Error("failed"));
  await expect.poll(() => started.has("pvc-3")).toBe(true);
});

it("reports a failure for the request that began the attempt, and starts a later request without backoff", async () => {
  const attempts: ((error: Error) => void)[] = [];
  const acquire = () => new Promise((_, reject) => attempts.push(reject));
  const warning = (...[, , , details]: unknown[]): void => void events.push((details as { action: string }).action);
  const clock = new ManualClock(0);
  const changes = { clock, events: { warning }, staging: { acquire, async discard() {} } };
  const { volume, volumes } = start("n1", "backup first", changes);
  const countAttempts = (): number => (clock.advance(0), attempts.length);
  await expect.poll(countAttempts).toBe(1);
  const annotations = { ...volume.metadata.annotations, "trireme.dev/volume-task": "backup second" };
  volumes[0] = { ...volume, metadata: { ...volume.metadata, annotations } };
  attempts[0]!(new Error("failed"));
  await expect.poll(countAttempts).toBe(2);
  expect(events).toEqual(["backup first"]);
});
