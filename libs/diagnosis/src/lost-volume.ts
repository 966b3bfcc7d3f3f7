import { HOSTNAME_LABEL, type PersistentVolumeClaim, type Pod, isNodeReady } from "@trireme/api";
import {
  claimKeyOf,
  conflictCommand,
  copyRecordOf,
  copyRestoreCommand,
  describeBackupAge,
  epochCheckProblem,
  freshCopyOf,
  partialCopiesOf,
  pastSnapshots,
  recordOf,
  snapshotsOf,
} from "@trireme/contracts";
import { claimNamesOf, hostnameOf } from "@trireme/scheduling";
import { hasStandbyAmong } from "./database.ts";
import { type Diagnosis, type Fix, problem } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import { diagnoseNode, recoverNode } from "./node.ts";

/** Diagnoses a claim whose volume is on a node that is down or removed, or in a conflict. Otherwise returns undefined. */
export function diagnoseLostVolume(facts: Facts, claim: PersistentVolumeClaim): Diagnosis | undefined {
  const volume = named(facts.volumes, claim.spec.volumeName);
  if (volume !== undefined && recordOf(volume).check?.newer?.length) {
    const command = conflictCommand(volume);
    const description = "Continue from the newest data; the other folders are kept";
    const fixes = command === undefined ? [] : [{ description, command }];
    return problem(claim, `is blocked: ${epochCheckProblem(volume)}`, { fixes });
  }
  const home = volume?.metadata.labels?.[HOSTNAME_LABEL];
  if (volume === undefined || home === undefined || facts.nodes === undefined) return undefined;
  // All nodes of a local cluster see the folders of the machine.
  if (volume.spec.hostPath !== undefined && volume.spec.nodeAffinity === undefined) return undefined;
  const node = facts.nodes.find((one) => hostnameOf(one) === home);
  if (node !== undefined && isNodeReady(node)) return undefined;
  // A standby takes over, and the volume follows it.
  if (hasStandbyAmong(volume, facts.nodes.filter(isNodeReady))) return undefined;
  const message = `is stuck on ${home}, which ${node === undefined ? "has been removed" : "is not ready"}`;
  const down = node && diagnoseNode(node);
  const others = (facts.volumes ?? [])
    .filter((one) => one !== volume && one.metadata.labels?.[HOSTNAME_LABEL] === home && one.status?.phase === "Bound")
    .map(claimKeyOf);
  const alsoStuck = others.length === 0 ? [] : [`also on ${home}: ${others.join(", ")}`];
  const { copy } = copyRecordOf(volume);
  if (copy !== undefined) {
    const outcome = down && freshCopyOf(volume) ? "continues from it by itself" : "continues from it only on request";
    const details = [
      `its copy on ${copy.holder} is ${describeBackupAge(copy.at, facts.now)}; it ${outcome}`,
      ...alsoStuck,
    ];
    const fixes = [
      { description: `If ${home} is lost, discard the later writes`, command: copyRestoreCommand(volume, copy) },
    ];
    return problem(claim, message, { details, causes: down ? [down] : [], fixes });
  }
  const surviving = snapshotsOf(volume).filter(({ holder }) => holder !== home);
  const last = pastSnapshots(surviving, facts.now)[0] ?? surviving[0];
  if (last === undefined) {
    const { path } = volume.spec.local ?? volume.spec.hostPath ?? {};
    const partial = partialCopiesOf(volume);
    const details = [
      `it has no backup, so its only ${partial ? "complete copy" : "copy"} is on the disk of ${home}: ${path}`,
      ...(partial ? [partial] : []),
      ...alsoStuck,
    ];
    const rejoin = {
      description: `Join ${home} again, with its name and its disk`,
      command: "tri cluster token create",
    };
    const later = { description: "Afterwards, back up all volumes", command: "tri backup enable" };
    // Removing the node does not bring the volume back.
    const isUseful = ({ command }: Fix): boolean => command !== recoverNode(home).command;
    const causes = down === undefined ? [] : [{ ...down, fixes: down.fixes.filter(isUseful) }];
    return problem(claim, message, { details, causes, fixes: down === undefined ? [rejoin, later] : [later] });
  }
  const age = describeBackupAge(last.at, facts.now);
  return problem(claim, message, {
    details: [`its last backup is ${age} (snapshot ${last.id}); a restore loses what was written since`, ...alsoStuck],
    causes: down === undefined ? [] : [down],
    fixes: down === undefined ? [recoverNode(home)] : [],
  });
}

export function lostVolumesOf(facts: Facts, pod: Pod): Diagnosis[] {
  const claims = claimNamesOf(pod).flatMap((name) => named(facts.claims, name) ?? []);
  return claims.flatMap((claim) => diagnoseLostVolume(facts, claim) ?? []);
}
