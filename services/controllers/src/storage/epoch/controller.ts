import { FOLDERS_CHECKED, NEWER_FOLDERS, PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import { epochOf, recordOf } from "@trireme/contracts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { decideEpoch } from "./decide.ts";

/** How often a volume that waits for nodes checks its time limit. */
const RECHECK_MS = 5000;

/** Confirms the epochs of volumes, at first and after each restore of the cluster's state. Its keys are volume names. */
export class EpochController implements ReconcilerSpec {
  readonly name = "volume-epoch";
  readonly workers = 2;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { nodes, volumes } = this.context.caches;
    return combineSubscriptions(
      volumes.onChange(({ object }) => enqueue(object.metadata.name)),
      nodes.onChange(({ type, object, old }) => {
        const isSame = (key: string): boolean =>
          object.metadata.annotations?.[key] === old?.metadata.annotations?.[key];
        if (type !== "deleted" && [FOLDERS_CHECKED, NEWER_FOLDERS].every(isSame)) return;
        for (const { metadata } of volumes.list()) enqueue(metadata.name);
      }),
    );
  }

  async reconcile(name: string): Promise<Outcome | void> {
    const { caches, client, clock, log } = this.context;
    const volume = caches.volumes.get("", name);
    if (volume === undefined) return;
    const revision = Math.max(caches.volumes.revision, caches.nodes.revision);
    const next = decideEpoch({ volume, nodes: caches.nodes.list(), revision, now: clock.now() });
    const { phase, since } = recordOf(volume).check ?? {};
    if (next === undefined) return phase === "Waiting" && since ? { requeueAfterMs: RECHECK_MS } : undefined;
    await client.resource<PersistentVolume>(PERSISTENTVOLUMES).updateStatus(withKind(PERSISTENTVOLUMES, next));
    if (epochOf(next) > epochOf(volume)) log.info("adopted newer folder", { volume: name, epoch: epochOf(next) });
  }
}
