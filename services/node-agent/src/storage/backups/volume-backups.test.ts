import { HOSTNAME_LABEL } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS, clusterSettings } from "@trireme/contracts";
import { createInformer } from "@trireme/controller";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { FRESH_STAGING } from "./fresh-copies.ts";
import type { Participant } from "./participant.ts";
import { VolumeBackups } from "./volume-backups.ts";

const started = vi.hoisted(() => [] as { participant: Participant; finish: () => void }[]);

vi.mock("@trireme/controller", async (original) => ({ ...(await original<object>()), createInformer: vi.fn() }));
vi.mock("./node-backup.ts", () => ({
  NodeBackup: class {
    readonly volumes = [{ metadata: { name: "pv" } }];
    readonly run: () => Promise<void>;

    constructor(_: unknown, participant: Participant) {
      this.run = () => new Promise((finish) => started.push({ participant, finish }));
    }
  },
}));

class FakeInformer {
  readonly listeners = new Set<(change: object) => void>();
  readonly list: () => object[];
  hasSynced = true;
  isRunning = false;

  constructor(...objects: object[]) {
    this.list = () => objects;
  }

  start(): void {
    this.isRunning = true;
  }

  stop(): void {
    this.isRunning = false;
  }

  onChange(listener: (change: object) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  async emit(type: string, object: object): Promise<void> {
    for (const listener of this.listeners) listener({ type, object });
    await new Promise(setImmediate);
  }
}

function volume(name: string, node: string, more: object = {}): object {
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...more };
  return { metadata: { name, annotations, labels: { [HOSTNAME_LABEL]: node } }, spec: {}, status: { phase: "Bound" } };
}

function backup(uid: string, namespace = "shop", node = "n1", resourceVersion = "1"): object {
  return { metadata: { uid, namespace, resourceVersion }, status: { phase: "Running", nodes: [{ name: node }] } };
}

const STAGED = ["plain", "guarded", "moved", "deleted"].flatMap((name) => [name, name + FRESH_STAGING]);

/** Starts the backups of n1. `kept` has the staging copies that each sweep has kept. */
function start(peers = "on") {
  started.length = 0;
  const backups = new FakeInformer();
  const pods = new FakeInformer();
  const limit = { [MAX_LOSS]: "2m" };
  const informer = new FakeInformer(
    volume("plain", "n1"),
    volume("guarded", "n1", limit),
    volume("moved", "n2", limit),
  );
  const kept: string[][] = [];
  const pauses = { thawAll: vi.fn(), interrupt: vi.fn() };
  vi.mocked(createInformer).mockReturnValue(backups as never);
  const subject = new VolumeBackups({
    node: "n1",
    client: { resource() {} },
    informer,
    pods,
    pauses,
    staging: { discard: async (isWanted: (name: string) => boolean) => kept.push(STAGED.filter(isWanted)) },
    settings: () => clusterSettings({ "backup.peers": peers }),
    runFor: (_: string, job: () => unknown) => job(),
    clock: new ManualClock(),
    log: silentLogger,
  } as never);
  subject.start();
  return { subject, backups, informer, kept, pauses, pods };
}

const startedUids = () => started.map(({ participant }) => participant.backup.metadata.uid);

it.each([
  ["on", true, ["plain", "guarded", `guarded${FRESH_STAGING}`]],
  ["off", false, [`guarded${FRESH_STAGING}`]],
])("with backups %s, keeps only the watch and the staging copies that it needs", (peers, isWatching, wanted) => {
  const { backups, kept } = start(peers);
  expect([backups.isRunning, kept]).toEqual([isWatching, [wanted]]);
});

it("removes staging copies after a change of the volumes, but not before it has listed them", async () => {
  const { informer, kept } = start();
  informer.hasSynced = false;
  for (const type of ["added", "updated"]) await informer.emit(type, {});
  expect(kept).toHaveLength(1);
  informer.hasSynced = true;
  await informer.emit("added", {});
  expect(kept).toHaveLength(2);
});

it("thaws all pods at its start, and a pod that is deleted during a pause", async () => {
  const { pauses, pods } = start();
  await pods.emit("updated", { metadata: { uid: "stays" } });
  await pods.emit("updated", { metadata: { uid: "ends", deletionTimestamp: "2026-01-01T00:00:00Z" } });
  await pods.emit("deleted", { metadata: { uid: "gone" } });
  expect(pauses.thawAll).toHaveBeenCalledOnce();
  expect(pauses.interrupt.mock.calls).toEqual([["ends"], ["gone"]]);
});

it("runs its own part of a backup once, and leaves it when the part has ended", async () => {
  const { backups, subject } = start();
  await backups.emit("added", backup("foreign", "shop", "n2"));
  expect(subject.isSaving("pv")).toBe(false);
  await backups.emit("added", backup("a"));
  await backups.emit("updated", backup("a", "shop", "n1", "2"));
  expect([startedUids(), subject.isSaving("pv"), subject.isSaving("other")]).toEqual([["a"], true, false]);
  expect(started[0]!.participant.signal.aborted).toBe(false);
  await backups.emit("updated", backup("a", "shop", "n2", "3"));
  expect(started[0]!.participant.signal.aborted).toBe(true);
});

it("starts no backup of a project before the programs of a deleted one have ended", async () => {
  const { backups } = start();
  await backups.emit("added", backup("deleted"));
  await backups.emit("deleted", backup("deleted"));
  await backups.emit("added", backup("next"));
  await backups.emit("added", backup("other", "blog"));
  expect([startedUids(), started[0]!.participant.signal.aborted]).toEqual([["deleted", "other"], true]);
  started[0]!.finish();
  await expect.poll(startedUids).toEqual(["deleted", "other", "next"]);
});

it("cancels its backups and ends its watches at a stop", async () => {
  const { backups, informer, pods, subject } = start();
  await backups.emit("added", backup("a"));
  subject.stop();
  subject.applySettings();
  expect([started[0]!.participant.signal.aborted, backups.isRunning]).toEqual([true, false]);
  expect([backups, informer, pods].map(({ listeners }) => listeners.size)).toEqual([0, 0, 0]);
});
