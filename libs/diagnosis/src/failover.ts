import type { Pod } from "@trireme/api";
import {
  OUT_OF_SERVICE,
  fencingPeriodOf,
  holdsVolumes,
  isSingleWriter,
  isUnfenceable,
  outageOf,
} from "@trireme/contracts";
import { boundVolumesOf, failoverOf } from "@trireme/scheduling";
import { type Diagnosis, problem } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { diagnoseNode } from "./node.ts";

/** Explains what the replacement of a pod on an unreachable or removed node waits for. Undefined for other pods. */
export function diagnoseFailover(facts: Facts, pod: Pod): Diagnosis | undefined {
  const { nodes, drivers = [] } = facts;
  const name = pod.spec.nodeName;
  const node = named(nodes, name);
  if (!name || nodes === undefined || (node !== undefined && outageOf(node) === undefined)) return undefined;
  const volumes = boundVolumesOf(pod, facts.volumes ?? []);
  const details = volumes
    .filter((volume) => isUnfenceable(volume, drivers))
    .map(({ spec }) => `${name} may still write the volume ${spec.claimRef?.name}, and nothing revokes its access`);
  const confirm = `Power off ${name}, and only then confirm that`;
  const failover = failoverOf(pod, { volumes, drivers, nodes });
  if (node === undefined) {
    if (details.length === 0 && failover !== "detach") return undefined;
    const fixes = [fixIn(pod, confirm, sh`tri delete pod ${pod.metadata.name} --force`)];
    return problem(pod, "keeps its volumes on a node that has been removed", { details, fixes });
  }
  const causes = [diagnoseNode(node)];
  if (failover === "watchdog") {
    const message = `is on an unreachable node that fences it: the node kills it within ${fencingPeriodOf(node) / 1000} s, and it is then replaced`;
    return problem(pod, message, { causes });
  }
  if (failover === "detach") {
    const fixes = [
      { description: "If this lasts, see the driver's errors", command: "tri describe volumeattachments" },
    ];
    const message = "is on an unreachable node, and is replaced once it is evicted and its volumes are detached";
    return problem(pod, message, { causes, fixes });
  }
  if (failover !== "manual") return undefined;
  const command = sh`kubectl taint node ${name} ${`${OUT_OF_SERVICE}=nodeshutdown:NoExecute`}`;
  const message = "may still run on an unreachable node, so it is not replaced";
  return problem(pod, message, { details, causes, fixes: [{ description: confirm, command }] });
}

/** Diagnoses the pods on lost nodes that keep a single-writer volume from an unscheduled pod. */
export function lostWritersOf(facts: Facts, pod: Pod): Diagnosis[] {
  const volumes = boundVolumesOf(pod, facts.volumes ?? []).filter(isSingleWriter);
  if (volumes.length === 0) return [];
  return (facts.pods ?? [])
    .filter((other) => holdsVolumes(other) && boundVolumesOf(other, volumes).length > 0)
    .flatMap((other) => diagnoseFailover(facts, other) ?? []);
}
