/** Requests an import or a move, and follows it. The cluster completes a request without its client. */
import {
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  isMultiNode,
  isPodReady,
  isPodTerminal,
  jsonEqual,
} from "@trireme/api";
import { type ErrorReason, errorFrom, hasCode, pollUntil, sleep } from "@trireme/base";
import {
  COPY_LABEL,
  NO_REQUEST,
  type ReplaceRequest,
  VOLUME_ANNOTATIONS,
  phaseRule,
  progressOf,
  replaceRequestOf,
  requestPatch,
} from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import { ACCEPT_TIMEOUT_MS, POLL_MS, notAccepted, reread } from "./follow.ts";
import { type Api, type Interruptible, type Print, problemError, uninterrupted } from "./port.ts";

interface Claim {
  readonly client: Api;
  readonly namespace: string;
  readonly name: string;
}

/** Attempts of a write that races with updates of the claim's status. */
const MAX_ATTEMPTS = 20;
/** How long a command waits for the pods after the switch. */
const RESTART_TIMEOUT_MS = 180_000;

const CANCEL = JSON.stringify({ spec: { replace: NO_REQUEST } });

const apiOf = ({ client, namespace }: Claim) =>
  client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
const placeOf = ({ name }: Claim): string => `volume/${name}`;

export function moveClaims(
  client: Api,
  namespace: string,
  [name = "", ...others]: readonly string[],
  node: string,
  print: Print,
  interruptible = uninterrupted,
): Promise<void> {
  const request = { id: crypto.randomUUID(), source: "move", node, others } as const;
  return replace({ client, namespace, name }, request, print, interruptible);
}

export async function moveToClass(
  claim: Claim,
  ref: string,
  print: Print,
  interruptible: Interruptible,
): Promise<void> {
  await replace(claim, { id: crypto.randomUUID(), source: "class", ref }, print, interruptible);
  const { metadata, spec } = await apiOf(claim).get(claim.name);
  if (metadata.annotations?.[VOLUME_ANNOTATIONS.shareable] !== "true") return;
  const place = isMultiNode(spec.accessModes) ? "can run on several machines" : "run on one machine";
  print(`volume ${claim.name}: its pods ${place}`);
  // Only a release changes the affinity of the pods.
  print(`if the compose file gives it a storage_class, change that to ${ref}; then run \`tri up\``);
}

async function replace(
  claim: Claim,
  request: ReplaceRequest,
  print: Print,
  interruptible: Interruptible,
): Promise<void> {
  const { name, namespace } = claim;
  const live = await apiOf(claim).get(name);
  // If an interrupted command has left the same request, wait for that request.
  const running = replaceRequestOf(live);
  if (running && isSameMove(running, request))
    return runRequest(claim, running, print, interruptible, { isSubmitted: true });
  if (live.status?.phase !== "Bound") {
    throw problemError("conflict", `volume ${name} has no data, because it is on no node`, {
      fix: `to restore an earlier volume of this name: tri volume restore ${name} -p ${namespace} --node NAME`,
    });
  }
  await runRequest(claim, request, print, interruptible);
}

/** Submits a request, unless it `isSubmitted`, and waits for its end. */
export function runRequest(
  claim: Claim,
  request: ReplaceRequest,
  print: Print,
  interruptible: Interruptible,
  { isSubmitted = false } = {},
): Promise<void> {
  const subject = `the ${request.source === "move" || request.source === "class" ? "move" : "replacement"} of volume ${claim.name}`;
  let submitted: Promise<void> | undefined;
  const cancel = async (): Promise<string | undefined> => {
    await submitted;
    return (await cancelRequest(claim, request.id)) ? `${subject} is cancelled, and no data has changed` : undefined;
  };
  const work = async (): Promise<void> => {
    if (!isSubmitted) submitted = submitRequest(claim, request);
    await submitted;
    await awaitRequest(claim, request, print);
  };
  return interruptible(`${subject} continues in the cluster; see \`tri ps -p ${claim.namespace}\``, work, cancel);
}

/**
 * Withdraws a request unless it has stopped pods, and returns whether it has. The precondition is the claim's version.
 * The controller reads the request before each later phase, so it fails the replacement before the switch.
 */
async function cancelRequest(claim: Claim, id: string): Promise<boolean> {
  let isWithdrawn = false;
  await writeRequest(claim, async (present, live) => {
    const { phase = "Checking" } = progressOf(live, id) ?? {};
    isWithdrawn = present?.id === id && !phaseRule(phase).blocks && phase !== "Done" && phase !== "Failed";
    return isWithdrawn ? NO_REQUEST : undefined;
  });
  return isWithdrawn;
}

function isSameMove(a: ReplaceRequest, b: ReplaceRequest): boolean {
  return a.source === b.source && a.node === b.node && a.ref === b.ref && jsonEqual(a.others ?? [], b.others ?? []);
}

/** Writes a request. Throws if the claim has another one, except for an upload whose pod has ended. */
export async function submitRequest(claim: Claim, request: ReplaceRequest): Promise<void> {
  await writeRequest(claim, async (other) => {
    if (other === undefined || other.id === request.id || (await isAbandoned(claim, other))) return request;
    throw problemError("conflict", `volume ${claim.name} is busy with another restore, import or move`, {
      place: placeOf(claim),
      fix: `wait, or cancel it: \`kubectl patch pvc ${claim.name} -n ${claim.namespace} -p '${CANCEL}'\``,
    });
  });
}

async function isAbandoned({ client, namespace }: Claim, { id, source, isUploaded }: ReplaceRequest): Promise<boolean> {
  if (source !== "upload" || isUploaded) return false;
  const { items } = await client.resource<Pod>(PODS, namespace).list({ labelSelector: COPY_LABEL });
  return !items.some((pod) => pod.metadata.uid === id && !pod.metadata.deletionTimestamp && !isPodTerminal(pod));
}

/** Sets the request to the result of `next`, with a precondition. Undefined leaves it. */
async function writeRequest(
  claim: Claim,
  next: (present: ReplaceRequest | undefined, live: PersistentVolumeClaim) => Promise<ReplaceRequest | undefined>,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const live = await apiOf(claim).get(claim.name);
    const request = await next(replaceRequestOf(live), live);
    if (request === undefined) return;
    try {
      return void (await apiOf(claim).patch(claim.name, requestPatch(live, request)));
    } catch (thrown) {
      if (hasCode(thrown, "Invalid"))
        throw problemError("usage", errorFrom(thrown).message, { fix: "see `tri get nodes,storageclasses`" });
      if (!hasCode(thrown, "Conflict") || attempt === MAX_ATTEMPTS) throw thrown;
    }
  }
}

/** Prints the phases of a request until it has reached `until`. Throws the reason of a failure. */
export async function awaitRequest(
  claim: Claim,
  request: ReplaceRequest,
  print: Print,
  until: "Receiving" | "Done" = "Done",
): Promise<void> {
  const { id, others = [] } = request;
  const { client, namespace } = claim;
  const names = [claim.name, ...others];
  const first = await apiOf(claim).get(claim.name);
  const stopped = await readyUsers(client, namespace, names);
  const acceptBy = performance.now() + ACCEPT_TIMEOUT_MS;
  for (let last = "Receiving"; ; await sleep(POLL_MS)) {
    const live = await reread(apiOf(claim), first);
    const isPending = live !== undefined && replaceRequestOf(live)?.id === id;
    const progress = live && progressOf(live, id);
    if (progress === undefined) {
      if (!isPending) throw failure(claim, request, "the request was removed, and its outcome is unknown");
      if (performance.now() > acceptBy) await withdraw(claim, id);
      continue;
    }
    const { phase, text, reason } = progress;
    if (phase !== last && phase !== "Failed") print(`volume ${names.join(", ")}: ${text}`);
    last = phase;
    if (phase === "Failed" && !isPending) throw failure(claim, request, text, reason);
    if (phase === "Done" ? !isPending : phase === until) break;
  }
  if (until === "Done") await awaitRestart(client, namespace, names, stopped);
}

/** Removes a request that was not accepted, which would otherwise overwrite the volume later. */
async function withdraw(claim: Claim, id: string): Promise<never> {
  await writeRequest(claim, async (present) => (present?.id === id ? NO_REQUEST : undefined));
  throw notAccepted();
}

/** Counts the ready pods that mount one of the claims. */
export async function readyUsers(client: Api, namespace: string, claims: readonly string[]): Promise<number> {
  const { items } = await client.resource<Pod>(PODS, namespace).list({ labelSelector: `!${COPY_LABEL}` });
  const isUser = (pod: Pod): boolean => claimNamesOf(pod).some((one) => claims.includes(one));
  return items.filter((pod) => isUser(pod) && isPodReady(pod) && !pod.metadata.deletionTimestamp).length;
}

/** Waits until the claims have `count` ready pods again. Throws if they do not get them. */
export async function awaitRestart(
  client: Api,
  namespace: string,
  claims: readonly string[],
  count: number,
): Promise<void> {
  const areReady = async (): Promise<boolean> => (await readyUsers(client, namespace, claims)) >= count;
  if (await pollUntil(areReady, { intervalMs: POLL_MS, timeoutMs: RESTART_TIMEOUT_MS })) return;
  const fix = `see \`tri why -p ${namespace}\``;
  throw problemError("not-ready", `the data of ${claims.join(", ")} is in place, but its pods are not ready`, { fix });
}

function failure(claim: Claim, { source }: ReplaceRequest, message: string, reason?: ErrorReason): Error {
  const fix = fixFor(reason, `${claim.name} -p ${claim.namespace}`);
  return problemError(source === "kept" ? "undo-refused" : "copy-failed", message, {
    place: placeOf(claim),
    fix,
    reason,
  });
}

/** Returns the fix for a failed replacement. `volume` is `VOLUME -p PROJECT`. */
export function fixFor(reason: ErrorReason | undefined, volume: string): string {
  const fixes: Partial<Record<ErrorReason, string>> = {
    UnknownClass: "see `tri get storageclasses`",
    UnknownNode: "see `tri get nodes`",
    NoMoveNeeded: "see `tri volume ls`",
    NoKeptData:
      "replaced data is deleted after a day, or earlier if its node runs short of disk space; " +
      `\`tri volume snapshots ${volume}\` lists the backups that you can restore instead. ` +
      "A failed import has replaced no data: `tri history` lists earlier changes for `tri undo ID`",
    NodeUnavailable:
      "start the node and run this command again. If the volume's node is lost, " +
      `\`tri volume restore ${volume} --node NAME\` discards the writes since its last backup`,
    NoCommonSnapshot: `see \`tri volume snapshots ${volume}\`, and name a backup that all volumes have`,
    HolderUnavailable: `start that node and run this command again; see \`tri volume snapshots ${volume}\``,
    NoSnapshot: `see \`tri volume snapshots ${volume}\``,
    BackupsDisabled: "run `tri backup enable`",
  };
  return (reason && fixes[reason]) ?? "remove the cause, and run this command again";
}
