import {
  NODERECOVERIES,
  type NodeRecovery,
  type NodeRecoveryStatus,
  PROJECTRESTORES,
  type ProjectProblem,
  type ProjectRestore,
  jsonEqual,
} from "@trireme/api";
import { ProblemError, ignoring } from "@trireme/base";
import { isRestoredBetween } from "@trireme/contracts";
import {
  type Problem,
  markLost,
  planRecovery,
  readFacts,
  removeLostMachine,
  unrestoredProblem,
  unsavedProblem,
  volumesLostWith,
  writerProblem,
} from "@trireme/operations";
import { REJECTIONS } from "@trireme/release";
import { type ControllerContext, type ReconcilerSpec, combineSubscriptions } from "../../shared/context.ts";
import { isExpired, isFinished, sortRequests, statusWith } from "./requests.ts";

/** Bounds the size of the status. */
const MAX_PROBLEMS = 100;

const stored = ({ id, message, place, fix }: Problem): ProjectProblem => ({
  id,
  message,
  ...(place && { name: place }),
  ...(fix && { fix }),
});

function refused(problem: Problem): NodeRecoveryStatus {
  return { phase: "Failed", reason: "Refused", message: problem.message, problems: [stored(problem)] };
}

/** Removes lost machines, and restores their volumes by one ProjectRestore for each namespace. It has one key. */
export class RecoveryController implements ReconcilerSpec {
  readonly name = "noderecovery";
  readonly workers = 1;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { recoveries, restores } = this.context.caches;
    return combineSubscriptions(
      recoveries.onChange(() => enqueue("all")),
      restores.onChange(({ object }) => recoveries.get("", object.metadata.name) && enqueue("all")),
    );
  }

  async reconcile(): Promise<void> {
    const api = this.context.client.resource<NodeRecovery>(NODERECOVERIES);
    const { items, resourceVersion } = await api.list();
    const { open, surplus } = sortRequests(items);
    for (const recovery of open) {
      const first = open.find(({ spec }) => spec.node === recovery.spec.node)!;
      const change = await this.advance(recovery, first, Number(resourceVersion)).catch((thrown: unknown) => {
        if (thrown instanceof ProblemError) return refused(thrown.problems[0] as Problem);
        throw thrown;
      });
      const status = statusWith(recovery, change, this.context.clock.now());
      if (!jsonEqual(status, recovery.status)) await api.updateStatus({ ...recovery, status });
    }
    for (const { name, uid = "" } of surplus.map(({ metadata }) => metadata))
      await ignoring("NotFound", api.delete(name, { preconditions: { uid } }));
  }

  private async advance(recovery: NodeRecovery, first: NodeRecovery, revision: number): Promise<NodeRecoveryStatus> {
    const { metadata, status } = recovery;
    if (status?.phase === "Restoring") return this.follow(recovery);
    if (recovery !== first)
      return refused({ id: "conflict", message: `the recovery "${first.metadata.name}" is running` });
    const isLate = status?.phase === undefined && isExpired(recovery, this.context.clock.now());
    if (isLate || isRestoredBetween(Number(metadata.resourceVersion), revision))
      return refused({ id: "not-ready", message: "the recovery did not start in time" });
    return status?.phase === "Removing" ? this.remove(recovery) : this.plan(recovery);
  }

  private async plan({ spec }: NodeRecovery): Promise<NodeRecoveryStatus> {
    const { projects, unsaved } = await planRecovery(this.context.client, spec);
    const problems = unsaved.map(unsavedProblem).map(stored).slice(0, MAX_PROBLEMS);
    return {
      phase: "Removing",
      message: `removing ${spec.node}`,
      projects: [...projects],
      ...(problems[0] && { problems }),
    };
  }

  /** Can be repeated. */
  private async remove({ metadata: { name }, spec, status }: NodeRecovery): Promise<NodeRecoveryStatus> {
    const { client } = this.context;
    await markLost(client, volumesLostWith(spec.node, await readFacts(client)));
    const writers = await removeLostMachine(client, spec.node, () => {});
    for (const { name: namespace, restore } of status?.projects ?? []) {
      const api = client.resource<ProjectRestore>(PROJECTRESTORES, namespace);
      // A namespace may be gone, and the lost node has written a part of the spec. The next phase reports the gap.
      if (restore)
        await ignoring(["AlreadyExists", "NotFound", ...REJECTIONS], api.create({ metadata: { name }, spec: restore }));
    }
    const problems = [...(status?.problems ?? []), ...writers.map(writerProblem).map(stored)].slice(0, MAX_PROBLEMS);
    return { phase: "Restoring", message: "restoring the volumes", ...(problems[0] && { problems }) };
  }

  private async follow({ metadata: { name }, spec, status }: NodeRecovery): Promise<NodeRecoveryStatus> {
    const problems = [...(status?.problems ?? [])];
    for (const { name: namespace, restore: wanted } of status?.projects ?? []) {
      if (wanted === undefined) continue;
      const api = this.context.client.resource<ProjectRestore>(PROJECTRESTORES, namespace);
      const restore = await ignoring("NotFound", api.get(name));
      const { phase, message = restore ? "starting" : "the restore is missing" } = restore?.status ?? {};
      const problem = unrestoredProblem(namespace, wanted, message);
      if (restore && !isFinished(restore)) return { message: `volume ${problem.place}: ${message}` };
      if (phase !== "Succeeded") problems.push(stored(problem));
    }
    if (problems.length === 0) return { phase: "Succeeded", message: `${spec.node} is removed` };
    const message = `${spec.node} is removed; all else is restored`;
    return { phase: "Failed", reason: "Incomplete", message, problems: problems.slice(0, MAX_PROBLEMS) };
  }
}
