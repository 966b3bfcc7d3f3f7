import {
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolumeClaim,
  type Pod,
  humanDuration,
  isNodeReady,
} from "@trireme/api";
import { snapshotsOf } from "@trireme/extensions";
import { claimNamesOf, hostnameOf } from "@trireme/scheduling";
import { type Diagnosis, type Fix, problem } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import { fixIn, sh } from "./fixes.ts";
import { diagnoseNode, removeNode } from "./node.ts";

/** Diagnoses a claim whose volume is on a node that is down or removed. Returns undefined for other claims. */
export function diagnoseLostVolume(facts: Facts, claim: PersistentVolumeClaim): Diagnosis | undefined {
  const volume = named(facts.volumes, claim.spec.volumeName);
  const home = volume?.metadata.labels?.[HOSTNAME_LABEL];
  if (volume === undefined || home === undefined || facts.nodes === undefined) return undefined;
  const node = facts.nodes.find((one) => hostnameOf(one) === home);
  if (node !== undefined && isNodeReady(node)) return undefined;
  const message = `is stuck on ${home}, which ${node === undefined ? "has been removed" : "is not ready"}`;
  const down = node && diagnoseNode(node);
  const [last] = snapshotsOf(volume);
  if (last === undefined) {
    const details = [
      `it has no backup, so its only copy is on the disk of ${home}: ${(volume.spec.local ?? volume.spec.hostPath)?.path}`,
    ];
    const rejoin = { description: `Join ${home} again, with its name and its disk`, command: "tri token create" };
    const later = { description: "Afterwards, back up all volumes nightly", command: "tri backup enable REPOSITORY" };
    // Removing the node does not bring the volume back.
    const isUseful = ({ command }: Fix): boolean => command !== removeNode(home).command;
    const causes = down === undefined ? [] : [{ ...down, fixes: down.fixes.filter(isUseful) }];
    return problem(claim, message, { details, causes, fixes: down === undefined ? [rejoin, later] : [later] });
  }
  const age = humanDuration(facts.now - last.at);
  const target = facts.nodes.find(takesPods)?.metadata.name ?? "NODE";
  const description = `${down ? "Then restore" : "Restore"} ${claim.metadata.name} on another node`;
  return problem(claim, message, {
    details: [`its last backup is ${age} old (snapshot ${last.id}); a restore loses what was written since`],
    causes: down === undefined ? [] : [down],
    fixes: [fixIn(claim, description, sh`tri volume restore ${claim.metadata.name} --node ${target}`)],
  });
}

export function lostVolumesOf(facts: Facts, pod: Pod): Diagnosis[] {
  const claims = claimNamesOf(pod).flatMap((name) => named(facts.claims, name) ?? []);
  return claims.flatMap((claim) => diagnoseLostVolume(facts, claim) ?? []);
}

function takesPods(node: Node): boolean {
  const { unschedulable, taints = [] } = node.spec ?? {};
  return isNodeReady(node) && !unschedulable && taints.every(({ effect }) => effect === "PreferNoSchedule");
}
