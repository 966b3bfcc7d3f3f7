/** Requests a ProjectRestore, and follows it. The cluster completes the restore without its client. */
import {
  PERSISTENTVOLUMECLAIMS,
  PROJECTBACKUPS,
  PROJECTRESTORES,
  type PersistentVolumeClaim,
  type ProjectBackup,
  type ProjectRestore,
  type ProjectRestoreSpec,
  isConditionTrue,
  jsonEqual,
} from "@trireme/api";
import { type ErrorReason, ignoring, parseReason, sleep } from "@trireme/base";
import { cancelPatch, isCancelRequested } from "@trireme/contracts";
import { POLL_MS, awaitFinished, requestName } from "./follow.ts";
import { type Api, type Interruptible, type Print, type Problem, problemError, uninterrupted } from "./port.ts";
import { awaitRestart, fixFor, readyUsers } from "./replace.ts";
import { type RestorePlan, type SnapshotSet, planRestore, selectPastSet } from "./restore-plan.ts";

/** The values of `status.reason`. Only `SwitchFailed` has changed data. */
export type RestoreFailure =
  | ErrorReason
  | "Busy"
  | "Cancelled"
  | "Expired"
  | "MixedInstants"
  | "NoVolume"
  | "SwitchFailed"
  | "VolumeFailed";

/** Selects the snapshots of a restore. Throws if `wanted` names no backup, and a wrong clock hides the newest one. */
export function requireCertainSet(
  claims: readonly PersistentVolumeClaim[],
  backups: readonly ProjectBackup[],
  wanted: Pick<ProjectRestoreSpec, "backup" | "volumes">,
): SnapshotSet {
  const { skipped, ...set } = selectPastSet(claims, backups, wanted, Date.now());
  if (skipped === undefined) return set;
  throw problemError("conflict", `backup ${skipped} is dated in the future, so backup ${set.id} may be newer`, {
    fix: `run this command again with the ID ${set.id}, or with ${skipped} if the clock of this computer is behind`,
  });
}

/**
 * Changes nothing. Throws if there is no such backup, if the newest one is uncertain, or if one of its volumes would be
 * left out without `force`.
 */
export async function readRestorePlan(
  client: Api,
  namespace: string,
  wanted: Pick<ProjectRestoreSpec, "backup" | "volumes">,
  force = false,
): Promise<RestorePlan> {
  const claims = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  const backups = await client.resource<ProjectBackup>(PROJECTBACKUPS, namespace).list();
  requireCertainSet(claims.items, backups.items, wanted);
  const plan = planRestore(claims.items, backups.items, wanted, Date.now());
  if (plan.spec.volumes.length === 0) {
    throw problemError("no-backup", `${namespace} has no backup${wanted.backup ? ` "${wanted.backup}"` : ""}`, {
      fix: `see \`tri backup list -p ${namespace}\`, or select a project with -p`,
    });
  }
  if (force || plan.omitted.length === 0) return plan;
  const names = plan.omitted.join(", ");
  throw problemError("conflict", `the restore would leave out ${names}: the volume or its snapshot was deleted`, {
    place: `project ${namespace}`,
    fix: "deploy a compose file that has the volume, and run this command again; --force restores only the others",
  });
}

/** Restores volumes, and waits for their pods. A repeated request follows the running one. Throws a failure. */
export async function restoreProject(
  client: Api,
  namespace: string,
  spec: ProjectRestoreSpec,
  print: Print,
  interruptible = uninterrupted,
): Promise<void> {
  const api = client.resource<ProjectRestore>(PROJECTRESTORES, namespace);
  const { items } = await api.list();
  const running = items.find((one) => !isConditionTrue(one.status, "Finished") && jsonEqual(one.spec, spec));
  const metadata = { name: requestName("restore") };
  const request = { apiVersion: "trireme.dev/v1", kind: "ProjectRestore", metadata, spec };
  const created = running ? Promise.resolve(running) : api.create(request);
  await interruptible(
    continuation(namespace),
    async () => followRestore(client, await created, print),
    async () => cancelRestore(client, namespace, (await created).metadata.name),
  );
}

const continuation = (namespace: string): string =>
  `the restore continues in the cluster, and replaces the data; see \`tri ps -p ${namespace}\`, and then \`tri undo\``;

/**
 * Asks to cancel a restore, and waits for the decision of its controller. Returns the outcome in words, or undefined if
 * the restore goes on. That of a release may have yet to be created.
 */
export async function cancelRestore(client: Api, namespace: string, name: string): Promise<string | undefined> {
  const api = client.resource<ProjectRestore>(PROJECTRESTORES, namespace);
  for (; ; await sleep(POLL_MS)) {
    const live = await ignoring("NotFound", api.get(name));
    const { message, phase, reason, step } = live?.status ?? {};
    if (phase === "Succeeded") return "the data is already restored, and the services continue to start";
    if (step === "Waiting" || step === "Switching") return undefined;
    if (phase === "Failed") {
      const outcome = reason === "Cancelled" ? "is cancelled" : `has failed by itself (${message})`;
      const restart = `; the services that it has stopped start again, see \`tri ps -p ${namespace}\``;
      return `the restore ${outcome}, and no data has changed${step === "Stopping" ? restart : ""}`;
    }
    if (live !== undefined && !isCancelRequested(live)) await api.patch(name, cancelPatch(live));
  }
}

/** Follows a restore that another request has created. */
export function awaitRestore(
  client: Api,
  restore: ProjectRestore,
  print: Print,
  interruptible: Interruptible,
): Promise<void> {
  const { name, namespace = "" } = restore.metadata;
  const cancel = (): Promise<string | undefined> => cancelRestore(client, namespace, name);
  return interruptible(continuation(namespace), () => followRestore(client, restore, print), cancel);
}

/** Prints the steps of a restore, and waits for the pods that it has stopped. Throws a failure. */
async function followRestore(client: Api, restore: ProjectRestore, print: Print): Promise<void> {
  const { namespace = "" } = restore.metadata;
  const { volumes = [], undo } = restore.spec;
  const stopped = await readyUsers(client, namespace, volumes);
  const show = ({ status }: ProjectRestore): void => print(`volume ${volumes.join(", ")}: ${status?.message}`);
  const final = await awaitFinished(client.resource<ProjectRestore>(PROJECTRESTORES, namespace), restore, show);
  const { phase, message = "", reason } = final.status ?? {};
  if (phase === "Succeeded") {
    show(final);
    return awaitRestart(client, namespace, volumes, stopped);
  }
  const volume = `${volumes.length === 1 ? volumes[0] : "VOLUME"} -p ${namespace}`;
  const fixes: Partial<Record<string, string>> = {
    Busy: `wait for it; see \`tri history -p ${namespace}\``,
    NoVolume: `to restore an earlier volume of this name: tri volume restore ${volume} --node NAME`,
    SwitchFailed: "the other volumes are restored; remove the cause, and run this command again",
  } satisfies Partial<Record<RestoreFailure, string>>;
  throw problemError(undo ? "undo-refused" : "backup-failed", message, {
    place: `project ${namespace}`,
    fix: fixes[reason ?? ""] ?? fixFor(parseReason(reason), volume),
    reason: parseReason(reason),
  });
}

/** Describes a restore that has failed during the recovery of a node or a cluster. */
export function unrestoredProblem(namespace: string, { volumes = [] }: ProjectRestoreSpec, message: string): Problem {
  const alone = `tri volume restore VOLUME -p ${namespace} --node NAME`;
  const fix = `remove the cause, and run this command again. To restore one volume or another --snapshot: \`${alone}\``;
  return { id: "backup-failed", place: volumes.map((claim) => `${namespace}/${claim}`).join(", "), message, fix };
}
