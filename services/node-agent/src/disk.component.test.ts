/**
 * Goal: a short disk gives way to a restore in one order, and loses nothing that must stay. Method: the agent's
 * components on a tmpfs of 100 MiB, with a file for each image of the runtime.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { HOSTNAME_LABEL, type KubeObject, type PersistentVolume } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import {
  COPY_MARK,
  type DiskUsage,
  RESTORE_SOURCE,
  type Replacement,
  clusterSettings,
  permanentId,
} from "@trireme/contracts";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { NodeData, type NodeDataOptions } from "./node-data.ts";
import { readDisk } from "./node/eviction/signals.ts";
import { diskPage } from "./node/metrics/disk-page.ts";
import { ImageCollector, type ImageCollectorOptions } from "./pods/images/image-collector.ts";
import { DiskOwner } from "./runtime/disk-owner.ts";
import { Phase, type PhaseOptions } from "./storage/replacement/phases.ts";
import { SnapshotStore, type SnapshotStoreOptions } from "./storage/repositories/snapshot-store.ts";
import { removeTree } from "./storage/volumes/mounts.ts";

const MIB = 2 ** 20;
const REPLACED = "local-path/_set-aside/blog/r1/old/data";
const STAGED = "staging/blog/data/data";
/** In MiB. Together with the images and the two files above, they fill 82 % of the disk. */
const PROTECTED = {
  "local-path/shop/data": 20,
  "local-path/blog/data": 2,
  [`local-path/_set-aside/blog/${permanentId({ from: 0, to: 1000 })}/old/data`]: 3,
  "repositories/other/data": 4,
  "containerd/awaited": 5,
};
const OLD_IMAGES = Array.from({ length: 8 }, (_, i) => `containerd/replaced-${i}`);

function write(path: string, mebibytes: number): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, Buffer.alloc(mebibytes * MIB, 1));
}

function createImages(dir: string, disk: DiskOwner): ImageCollector {
  const folder = join(dir, "containerd");
  const imageOf = (id: string) => ({ id, repoTags: id === "awaited" ? [id] : [], repoDigests: [], size: 2 * MIB });
  const collector = new ImageCollector({
    cri: {
      imageFsInfo: async () => [{ fsId: { mountpoint: folder } }],
      listImages: async () => readdirSync(folder).map(imageOf),
      listContainers: async () => [],
      removeImage: async (id: string) => rmSync(join(folder, id)),
    },
    records: { prune: async () => undefined, get: () => undefined },
    pushed: { hasSynced: true, names: () => ["awaited"], spare: () => [], ids: async () => new Map() },
    pods: () => [],
    disk,
    clock: new ManualClock(),
    log,
  } as unknown as ImageCollectorOptions);
  collector.start();
  return collector;
}

function createNode() {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), "trireme-disk-")));
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=100m", "t", dir]);
  onTestFinished(() => removeTree(dir));
  const files = { ...PROTECTED, ...Object.fromEntries(OLD_IMAGES.map((one) => [one, 4])), [STAGED]: 6, [REPLACED]: 10 };
  for (const [path, size] of Object.entries(files)) write(join(dir, path), size);
  const list = ["shop", "blog"].map((name): PersistentVolume => ({
    metadata: { name, labels: { [HOSTNAME_LABEL]: "n1" } },
    spec: { local: { path: join(dir, "local-path", name) }, claimRef: { namespace: name, name: "db" } },
  }));
  const get = (_: string, name: string) => list.find(({ metadata }) => metadata.name === name);
  const volumes = { hasSynced: true, revision: 1, list: () => list, get };
  const settings = { current: clusterSettings({}), onChange() {} };
  const events: string[] = [];
  const disk: DiskOwner = new DiskOwner({
    stocks: () => [images.stock, ...data.stocks],
    readDisk: (path) => readDisk(path, settings.current),
    log,
  });
  const images = createImages(dir, disk);
  const shared = { node: "n1", volumes: { usersOf: async () => [] }, clock: new ManualClock(), log };
  const data = new NodeData({
    ...shared,
    dir,
    disk,
    settings,
    client: { resource: () => ({}) },
    informers: { volumes },
    store: new SnapshotStore({ ...shared, cacheDir: join(dir, "restic") } as unknown as SnapshotStoreOptions),
    events: {
      warning: ({ kind, metadata }: KubeObject, reason: string) =>
        events.push(`${kind} ${metadata.namespace}/${metadata.name} ${reason}`),
    },
    warn: (reason: string, message: string) => events.push(`Node ${reason}: ${message}`),
  } as unknown as NodeDataOptions);
  /** Runs a restore of the volume `shop` up to the stop of its pods. */
  async function restore(mebibytes: number, annotations = {}): Promise<void> {
    const snapshots = [{ id: "s", at: 0, bytes: mebibytes * MIB }];
    const options = {
      ...shared,
      localPathRoot: join(dir, "local-path"),
      informer: volumes,
      pods: { list: () => [] },
      hasRoom: disk.makeRoom.bind(disk),
      store: { restore: async (_: unknown, _id: string, to: string) => write(join(to, "shop/data"), mebibytes) },
    } as unknown as PhaseOptions;
    const volume = { ...list[0]!, metadata: { ...list[0]!.metadata, annotations } };
    const request = { id: "r2", source: "snapshot", isFromCopies: true, snapshots } as unknown as Replacement;
    for (const phase of ["Checking", "Preparing"] as const)
      await new Phase(options, { ...request, phase }, [volume], new AbortController().signal).run();
  }
  const lost = (): string[] => Object.keys(files).filter((path) => !existsSync(join(dir, path)));
  return { dir, disk, events, lost, restore, volumes };
}

it("restores onto a disk that replaced images hold at 82 %, and deletes only images for it", async () => {
  const { events, lost, restore } = createNode();
  await restore(38);
  expect([lost(), events]).toEqual([OLD_IMAGES, []]);
});

it("discards the data of an undo last, and reports that on the claim and the node", async () => {
  const { events, lost, restore } = createNode();
  // The grant of an administrator stays on the volume, and makes it no clone.
  await restore(50, { [RESTORE_SOURCE]: "live/db" });
  expect(lost()).toEqual([...OLD_IMAGES, STAGED, REPLACED]);
  expect(events).toEqual([
    expect.stringMatching(/^Node UndoDataDiscarded: .* the replaced data of volume blog\/db/),
    "PersistentVolumeClaim blog/db UndoDataDiscarded",
  ]);
});

it("keeps the data of an undo for a clone, and for a restore that cannot fit", async () => {
  const { lost, restore } = createNode();
  await expect(restore(50, { [COPY_MARK]: "{}" })).rejects.toThrow("`tri top nodes n1 --disk`");
  expect(lost()).toEqual([]);
  await expect(restore(60)).rejects.toThrow("no room");
  expect(lost()).toEqual([...OLD_IMAGES, STAGED]);
});

it("never deletes a volume, a backup, unsaved writes or an image that awaits its deploy", async () => {
  const { dir, disk, lost } = createNode();
  expect(await disk.makeRoom(dir, 100 * MIB, "pressure")).toBe(false);
  expect(lost()).toEqual([...OLD_IMAGES, STAGED, REPLACED]);
});

it("shows what fills the disk", async () => {
  const { dir, volumes } = createNode();
  write(join(dir, "foreign"), 1);
  const page = diskPage({ dir, volumes, repository: () => "s3:https://bucket.test" });
  const [{ contents, freeBytes }] = JSON.parse(await page()) as [DiskUsage];
  expect([freeBytes / MIB, ...contents.map(({ bytes, name }) => `${bytes / MIB} ${name}`)]).toEqual([
    17,
    "37 images and files of containers",
    "20 volume shop/db",
    "13 data set aside from volume blog/db",
    "6 staging copies of backups",
    "4 backups of other nodes",
    "2 volume blog/db",
    "1 other files of the machine",
  ]);
});
