import { type Pod, keyOf } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { type ClusterState, schedule } from "@trireme/scheduling";
import { rankForDeletion } from "../replicaset/rank.ts";

/** A pod to replace, and the predicted node of its replacement. */
export interface Move {
  readonly pod: Pod;
  readonly to: string;
}

const byNode = (pods: readonly Pod[]) => Map.groupBy(pods, ({ spec }) => spec.nodeName);

/** Returns the number of pairs of pods that share a node. */
export function crowdingOf(pods: readonly Pod[]): number {
  return [...byNode(pods).values()].reduce((pairs, { length }) => pairs + (length * (length - 1)) / 2, 0);
}

/** Returns a move that reduces the crowding of a service's pods, according to dry runs of the scheduler. */
export function findMove(pods: readonly Pod[], cluster: ClusterState, prng: Prng): Move | undefined {
  const groups = byNode(rankForDeletion(pods, []));
  const to = nodeForReplacement(pods[0]!, cluster, prng);
  if (to === undefined) return undefined;
  const countThere = groups.get(to)?.length ?? 0;
  for (const group of groups.values()) {
    if (group.length <= countThere + 1) continue;
    const pod = group[0]!;
    // A pod stays if the scheduler would choose its node again, since a preference of the service then holds it there.
    cluster.removePod(keyOf(pod));
    const isPreferred = nodeForReplacement(pod, cluster, prng) === pod.spec.nodeName;
    cluster.setPod(pod);
    if (!isPreferred) return { pod, to };
  }
  return undefined;
}

function nodeForReplacement({ metadata, spec }: Pod, cluster: ClusterState, prng: Prng): string | undefined {
  const { nodeName: _, ...unbound } = spec;
  const result = schedule(cluster, { metadata: { ...metadata, name: "" }, spec: unbound }, prng);
  return result.kind === "placement" ? result.node : undefined;
}
