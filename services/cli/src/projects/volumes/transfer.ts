/** Copies data into and out of claims. */
import { PassThrough } from "node:stream";
import {
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  isPodTerminal,
} from "@trireme/api";
import { hasCode, pollUntil, reasonOf } from "@trireme/base";
import { sh } from "@trireme/diagnosis";
import {
  COPY_LABEL,
  IMPORT_STAGING,
  IMPORT_STATE,
  MOVE_STATE,
  type ReplaceRequest,
  UPLOAD_FOR,
} from "@trireme/contracts";
import { awaitRequest, runRequest, submitRequest } from "@trireme/operations";
import { cliError } from "../../shared/errors/problem.ts";
import { printable } from "../../kubectl/objects/output.ts";
import { write } from "../../kubectl/pods/channels.ts";
import type { Progress } from "../../shared/progress.ts";
import { announceOnInterrupt, interruptible } from "../../shared/interrupt.ts";
import { type ClaimRef, type RunScript, copyPod, waitUntilGone, withCopyPod } from "./copy-pod.ts";
import { readDocker, usersOfData } from "./docker.ts";
import { type Destination, type Source, checkStopped } from "./endpoints.ts";
import { decode, metered } from "./entries.ts";
import { DISCARD, FINISH, INSPECT, RECEIVE, RECEIVE_REST, SWITCH, UPLOAD, stagedArchive } from "./import-scripts.ts";
import { claimsOf, placementOf, serviceOf } from "./mounts.ts";
import { withProgressBar } from "./progress-bar.ts";

interface CopyOptions {
  /** The workloads that use the claim or will use it. They determine the node of a new volume. */
  readonly workloads: readonly KubeObject[];
  readonly progress: Progress;
}

/** Each copy takes a pod and, with a remote engine, an SSH connection. */
const PARALLEL_COPIES = 4;

/** Runs copies concurrently. After a failure, it starts no more, and throws once the others have ended. */
export async function copyEach<T>(items: readonly T[], copy: (item: T) => Promise<unknown>): Promise<void> {
  const queue = [...items];
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    while (queue.length > 0 && errors.length === 0) await copy(queue.shift()!).catch((error) => errors.push(error));
  };
  await Promise.all(Array.from({ length: PARALLEL_COPIES }, work));
  if (errors.length > 0) throw errors[0];
}

/** Uploads into a new folder, to which the node then switches the volume. Returns the bytes copied. */
export async function importVolume(
  claim: ClaimRef,
  source: Source,
  options: CopyOptions & { readonly replace: boolean },
): Promise<number> {
  const { progress, replace, workloads } = options;
  const { metadata, spec } = await importPod(claim, workloads);
  const requestOf = (pod: Pod): ReplaceRequest => ({ id: pod.metadata.uid!, source: "upload", ifEmpty: !replace });
  const start = async (pod: Pod): Promise<void> => {
    await submitRequest(claim, requestOf(pod));
    await awaitRequest(claim, requestOf(pod), () => {}, "Receiving").catch((thrown: unknown) => {
      throw reasonOf(thrown) === "VolumeNotEmpty" ? notEmpty(claim, source) : thrown;
    });
  };
  const upload = async (run: RunScript, pod: Pod): Promise<number> => {
    const bytes = await send(claim, source, progress, (stdin) => run(UPLOAD, { stdin }));
    await runRequest(claim, { ...requestOf(pod), isUploaded: true }, (line) => progress.note(line), interruptible);
    return bytes;
  };
  using _state = announceOnInterrupt(`the import is cancelled, and volume ${claim.name} keeps its data`);
  return await withCopyPod(
    claim,
    { metadata: { ...metadata, annotations: { [UPLOAD_FOR]: claim.name } }, spec },
    upload,
    start,
  );
}

interface FillOptions extends CopyOptions {
  /** Whether the volume is a copy that pods only read. They keep running. Otherwise it must have no data. */
  readonly isRefresh: boolean;
  /** Set on the claim when the copy is complete. */
  readonly annotations: Readonly<Record<string, string | null>>;
}

/** Makes a copy of `apply` in place, and returns the bytes copied. It overwrites nothing that a pod has written. */
export async function fillVolume(claim: ClaimRef, source: Source, options: FillOptions): Promise<number> {
  const { annotations, isRefresh, progress, workloads } = options;
  const checkUsers = (): Promise<void> | undefined => (isRefresh ? undefined : checkUnused(claim));
  await checkUsers();
  return withCopyPod(claim, await importPod(claim, workloads), async (run) => {
    if (!isRefresh && (await run(INSPECT)) === "data") throw notEmpty(claim, source);
    let bytes: number;
    try {
      bytes = await send(claim, source, progress, (stdin) => run(source.isRest ? RECEIVE_REST : RECEIVE, { stdin }));
      await checkUsers();
    } catch (thrown) {
      // The next copy also removes the staging folder, so a failure to do it here must not hide the cause.
      await Promise.allSettled([run(DISCARD)]);
      throw thrown;
    }
    if (isRefresh) await annotate(claim, { [IMPORT_STATE]: "switching" });
    await run(SWITCH);
    await annotate(claim, { [IMPORT_STATE]: "complete", ...annotations });
    await run(FINISH);
    return bytes;
  });
}

/** Copies files into the staging folder of an empty volume, for a later {@link fillVolume}. Returns the bytes copied. */
export async function stageAhead(claim: ClaimRef, source: Source, options: CopyOptions): Promise<number> {
  await checkUnused(claim);
  return withCopyPod(claim, await importPod(claim, options.workloads), async (run) => {
    if ((await run(INSPECT)) === "data") throw notEmpty(claim, source);
    return send(claim, source, options.progress, (stdin) => run(RECEIVE, { stdin }));
  });
}

/** Returns the pod that writes to a claim. Marks a claim that the pod will bind, so that no apply starts it empty. */
async function importPod(claim: ClaimRef, workloads: readonly KubeObject[]): Promise<Pod> {
  const { client, namespace, name } = claim;
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  if (items.some(({ metadata, spec }) => metadata.name === name && spec.volumeName))
    return copyPod(name, "import", placementOfBound(name));
  await annotate(claim, { [IMPORT_STATE]: "pending" });
  const { claims, spec } = placementOf(name, workloads);
  const existing = claims.filter((one) => items.some(({ metadata }) => metadata.name === one));
  return copyPod(name, "import", { claims: existing, spec });
}

function send(
  { name }: ClaimRef,
  source: Source,
  progress: Progress,
  receive: (archive: AsyncGenerator<Buffer>) => Promise<unknown>,
): Promise<number> {
  const warn = (text: string): void => progress.note(printable(text));
  return withProgressBar(progress, { name, total: source.bytes }, async (onBytes) => {
    await receive(stagedArchive(metered(source.read(warn), onBytes)));
    // A container that has started meanwhile has newer data than the copy.
    if (source.docker) checkStopped(usersOfData(await readDocker(), source.docker), source.name);
  });
}

function notEmpty({ name, namespace }: ClaimRef, source: Source): Error {
  return cliError("conflict", `volume ${name} is not empty`, {
    place: `volume/${name}`,
    fix:
      `save its data with \`tri volume export ${name} ${name}.tar -p ${namespace}\`, then overwrite it with ` +
      `\`tri volume import ${name} ${sh`${source.name}`} -p ${namespace} --replace\``,
  });
}

/** Copies the content of a claim, and returns the bytes copied. */
export async function exportVolume(claim: ClaimRef, destination: Destination, progress: Progress): Promise<number> {
  const { client, namespace, name } = claim;
  const place = `volume/${name}`;
  const { metadata, spec } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).get(name);
  if (!spec.volumeName)
    throw cliError("conflict", `volume ${name} has no data, because no pod has used it yet`, { place });
  const warn = (text: string): void => progress.note(printable(text));
  if ((metadata.annotations?.[IMPORT_STATE] ?? "complete") !== "complete")
    warn(`the last import into ${name} was interrupted`);
  const users = await usersOf(claim);
  if (users.length > 0)
    warn(`${name} is in use; a consistent copy of a database needs \`${stopCommand(claim, users)}\` first`);
  return withCopyPod(claim, copyPod(name, "export", placementOfBound(name)), async (run) => {
    const total = Number.parseInt(await run("du -sk ."), 10) * 1024;
    return withProgressBar(progress, { name, total }, async (onBytes) => {
      const archive = new PassThrough();
      void run("tar -cf - --numeric-owner .", { stdout: (data) => write(archive, data) }).then(
        () => archive.end(),
        (error: Error) => archive.destroy(error),
      );
      async function* entries() {
        for await (const entry of decode(archive, place, warn))
          if (entry.path.split("/")[0] !== IMPORT_STAGING) yield entry;
      }
      try {
        await destination.write(metered(entries(), onBytes), warn);
      } finally {
        archive.on("error", () => {}).destroy();
      }
    });
  });
}

/** A bound volume determines the node, whatever its taints are. */
export function placementOfBound(name: string): ReturnType<typeof placementOf> {
  return { claims: [name], spec: { tolerations: [{ operator: "Exists", effect: "NoSchedule" }] } };
}

export async function annotate(claim: ClaimRef, annotations: Readonly<Record<string, string | null>>): Promise<void> {
  const claims = claim.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, claim.namespace);
  await claims.patch(claim.name, { type: "merge", body: { metadata: { annotations } } });
}

/**
 * Sets `MOVE_STATE` on a claim, unless `checkLock` throws. A command may be suspended between that check and its write,
 * so the write holds only for the claim as it was before the check. A late mark would have newer data replaced.
 */
export async function markMove(claim: ClaimRef, state: string | null, checkLock: () => Promise<void>): Promise<void> {
  const claims = claim.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, claim.namespace);
  const attempt = async (): Promise<boolean> => {
    const { resourceVersion } = (await claims.get(claim.name)).metadata;
    await checkLock();
    const body = { metadata: { resourceVersion, annotations: { [MOVE_STATE]: state } } };
    try {
      await claims.patch(claim.name, { type: "merge", body });
      return true;
    } catch (thrown) {
      if (hasCode(thrown, "Conflict")) return false;
      throw thrown;
    }
  };
  // The timeout starts after the first attempt, so that a suspended command checks its lock once more.
  if (await attempt()) return;
  await pollUntil(attempt, { intervalMs: 100, timeoutMs: 30_000, message: `volume ${claim.name} keeps changing` });
}

/** Returns the pods that use a claim, except for those that copy it. */
export async function usersOf({ client, namespace, name }: ClaimRef): Promise<Pod[]> {
  const { items } = await client.resource<Pod>(PODS, namespace).list({ labelSelector: `!${COPY_LABEL}` });
  return items.filter((pod) => !isPodTerminal(pod) && claimsOf(pod.spec).includes(name));
}

/** Throws if pods use a claim. Waits for those that are terminating. */
export async function checkUnused(claim: ClaimRef): Promise<void> {
  const users = await usersOf(claim);
  const staying = users.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  if (staying.length > 0) {
    throw cliError("conflict", `volume ${claim.name} is in use by ${[...new Set(staying.map(serviceOf))].join(", ")}`, {
      place: `volume/${claim.name}`,
      fix: `run \`${stopCommand(claim, staying)}\`, then this command again`,
    });
  }
  for (const pod of users) await waitUntilGone(claim.client, pod);
}

function stopCommand({ namespace }: ClaimRef, pods: readonly Pod[]): string {
  return `tri stop ${[...new Set(pods.map(serviceOf))].join(" ")} -p ${namespace}`;
}
