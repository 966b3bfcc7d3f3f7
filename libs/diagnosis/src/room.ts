/** A replica that has no room while others of its version run. Its template is not at fault, so no fix changes that. */
import { type Pod, controllerOf, findCondition } from "@trireme/api";
import { claimNamesOf } from "@trireme/scheduling";
import { type Diagnosis, problem } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { mentionsFullNode } from "./foreign-text.ts";
import { ADD_NODE } from "./remedies.ts";

export interface LackOfRoom {
  /** Set if a volume ties all replicas to one node. */
  readonly volume?: { readonly claim: string; readonly node: string };
}

export const UPLOADS_GUIDE = "docs/guides/uploads.md";

/** Returns undefined unless the pod is such a replica. Needs only the objects of its own namespace. */
export function lackOfRoom({ claims, pods = [] }: Pick<Facts, "claims" | "pods">, pod: Pod): LackOfRoom | undefined {
  const owner = controllerOf(pod);
  if (owner?.kind !== "ReplicaSet" || pod.spec.nodeName || pod.status?.nominatedNodeName) return undefined;
  if (!mentionsFullNode(findCondition(pod.status, "PodScheduled")?.message)) return undefined;
  const runs = (other: Pod): boolean =>
    controllerOf(other)?.name === owner.name && other.status?.phase === "Running" && !other.metadata.deletionTimestamp;
  const sibling = pods.find(runs);
  if (sibling === undefined) return undefined;
  const isOnOneNode = (name: string): boolean =>
    named(claims, name)?.spec.accessModes?.every((mode) => mode === "ReadWriteOnce") ?? false;
  const claim = claimNamesOf(pod).find((name) => claimNamesOf(sibling).includes(name) && isOnOneNode(name));
  return claim === undefined ? {} : { volume: { claim, node: sibling.spec.nodeName! } };
}

/** Returns a clause such as "the machines have no room for more replicas". */
export function describeLackOfRoom({ volume }: LackOfRoom): string {
  if (volume === undefined) return "the machines have no room for more replicas";
  return `the volume ${volume.claim} ties all replicas to ${volume.node}, which has no room for more`;
}

export function diagnoseLackOfRoom(pod: Pod, lack: LackOfRoom): Diagnosis {
  const message = `has no node: ${describeLackOfRoom(lack)}`;
  if (lack.volume === undefined) return problem(pod, message, { fixes: [ADD_NODE] });
  const description = `Move the uploads to a bucket (${UPLOADS_GUIDE}), or the volume to a larger machine`;
  const fixes = [fixIn(pod, description, sh`tri volume move ${lack.volume.claim} --to NODE`)];
  return problem(pod, message, { fixes });
}
