import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { ManualClock, pollUntil } from "@trireme/base";
import { type FreshCopy, LOCAL_PATH_PROVISIONER, MAX_LOSS, copyRecordOf, withCopies } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SnapshotSource } from "../repositories/snapshot-store.ts";
import { FreshCopies, type FreshCopiesOptions } from "./fresh-copies.ts";
import { Staging } from "./staging.ts";

const NAMES = ["a", "b"];
const PATIENCE = { intervalMs: 20, timeoutMs: 50_000, message: "the copies do not settle" };
const POD = {
  metadata: { name: "app", namespace: "shop", uid: "app" },
  spec: {
    containers: [{ name: "c", volumeMounts: NAMES.map((name) => ({ name, mountPath: `/${name}` })) }],
    volumes: NAMES.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  },
};

/** A node on which one pod mounts two volumes with `max_loss`. */
class World {
  readonly root = mkdtempSync(join(tmpdir(), "trireme-fresh-"));
  /** The files of each upload. Its index is the ID of the copy. */
  readonly uploads: string[][] = [];
  private readonly clock = new ManualClock();
  private readonly volumes = new Map(NAMES.map((name) => [name, this.volumeNamed(name)]));
  private readonly copies = new FreshCopies({
    node: "n1",
    localPathRoot: this.root,
    informer: { hasSynced: true, list: () => [...this.volumes.values()], onChange: () => () => {} },
    nodes: { hasSynced: true, get: () => ({ status: { conditions: [{ type: "Ready", status: "True" }] } }) },
    pods: { hasSynced: true, list: () => [POD] },
    store: {
      holdersOf: () => [{ node: "n2" }],
      save: async (_: unknown, { name, parent }: SnapshotSource) => ({
        id: String(this.uploads.push(readdirSync(join(parent, name))) - 1),
        holder: "n2",
      }),
    },
    fences: {
      extend: async (volume: PersistentVolume, copy: FreshCopy) =>
        this.volumes.set(volume.metadata.name, withCopies(volume, { fresh: { copy } })),
      fail: async (_: unknown, problem: string) => expect.soft(problem).toBeUndefined(),
    },
    staging: new Staging(join(this.root, "_staging"), async () => ({ bytes: 0, inodes: 0 })),
    pauses: new PodPauses("/none", [], { pathOf: String }),
    settings: () => ({ "backup.max-pause-seconds": 30 }),
    runFor: (_: string, job: () => Promise<void>) => job(),
    clock: this.clock,
    uptime: () => this.clock.monotonic(),
    log: silentLogger,
  } as unknown as FreshCopiesOptions);

  constructor() {
    onTestFinished(() => rmSync(this.root, { recursive: true }));
    this.copies.start();
  }

  /** Lets the next copy become due, and waits for its end. Returns whether it has found the volumes idle. */
  async refresh(): Promise<boolean> {
    const before = this.uploads.length;
    this.clock.advance(600_000);
    await pollUntil(() => !this.copies.isCopying("a"), PATIENCE);
    return this.uploads.length === before;
  }

  filesInCopyOf(name: string): string[] | undefined {
    return this.uploads[Number(copyRecordOf(this.volumes.get(name)!).copy?.id)];
  }

  private volumeNamed(name: string): PersistentVolume {
    const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" };
    return {
      metadata: { name, annotations, labels: { [HOSTNAME_LABEL]: "n1" } },
      spec: { local: { path: join(this.root, name) }, claimRef: { namespace: "shop", name } },
      status: { phase: "Bound" },
    };
  }
}

it("copies a group again if one of its volumes has changed, although the last is idle", async () => {
  const world = new World();
  await pollUntil(() => world.refresh(), PATIENCE);
  writeFileSync(join(world.root, "a", "upload"), "x");
  await world.refresh();
  expect(NAMES.map((name) => world.filesInCopyOf(name))).toEqual([["upload"], []]);
}, 120_000);
