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
import { IMPORT_FINGERPRINT, IMPORT_READ_ONLY, IMPORT_STATE } from "@trireme/extensions";
import { cliError } from "../errors/problem.ts";
import { printable } from "../objects/output.ts";
import { write } from "../pods/channels.ts";
import type { Progress } from "../progress.ts";
import { COPY_LABEL, type ClaimRef, STAGING, copyPod, waitUntilGone, withCopyPod } from "./copy-pod.ts";
import type { Destination, Source } from "./endpoints.ts";
import { decode, metered } from "./entries.ts";
import { DISCARD, FINISH, INSPECT, RECEIVE, SWITCH, stagedArchive } from "./import-scripts.ts";
import { claimsOf, placementOf, serviceOf } from "./mounts.ts";
import { withProgressBar } from "./progress-bar.ts";

export interface ImportOptions {
  /**
   * What may be overwritten: nothing; the remains of an interrupted import; any data; or any data while pods that only
   * read it keep running.
   */
  readonly replace: "nothing" | "interrupted" | "data" | "data-in-use";
  /** The workloads that use the claim or will use it. They determine the node of a new volume. */
  readonly workloads: readonly KubeObject[];
  /** Set on the claim when the import is complete. */
  readonly annotations?: Readonly<Record<string, string | null>>;
  readonly progress: Progress;
}

/** Replaces the content of an existing claim, and returns the bytes copied. Keeps the old content if the source fails. */
export async function importVolume(claim: ClaimRef, source: Source, options: ImportOptions): Promise<number> {
  const { client, namespace, name } = claim;
  const { replace, progress } = options;
  const checkUsers = (): Promise<void> | undefined => (replace === "data-in-use" ? undefined : checkUnused(claim));
  await checkUsers();
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  const live = items.find(({ metadata }) => metadata.name === name);
  const isBound = Boolean(live?.spec.volumeName);
  const isNew = !isBound || live?.metadata.annotations?.[IMPORT_STATE] === "pending";
  if (!isBound) await annotate(claim, { [IMPORT_STATE]: "pending" });
  const { claims, spec } = placementOf(name, options.workloads);
  const existing = claims.filter((one) => items.some(({ metadata }) => metadata.name === one));
  const placement = isBound ? placementOfBound(name) : { claims: existing, spec };
  return withCopyPod(claim, copyPod(name, "import", placement), async (run) => {
    const content = await run(INSPECT);
    if (content !== "empty" && (replace === "nothing" || (replace === "interrupted" && content === "data"))) {
      throw cliError("conflict", `volume ${name} is not empty`, {
        place: `persistentvolumeclaim/${name}`,
        fix:
          `save its data with \`tri volume export ${name} ${name}.tar -n ${namespace}\`, then overwrite it with ` +
          `\`tri volume import ${name} ${source.name} -n ${namespace} --replace\``,
      });
    }
    const warn = (text: string): void => progress.note(printable(text));
    let bytes: number;
    try {
      bytes = await withProgressBar(progress, { name, total: source.bytes }, async (onBytes) => {
        await run(RECEIVE, { stdin: stagedArchive(metered(source.read(warn), onBytes)) });
      });
      await checkUsers();
    } catch (thrown) {
      // The next import also removes the staging folder, so a failure to do it here must not hide the cause.
      await Promise.allSettled([run(DISCARD)]);
      throw thrown;
    }
    const cleared = { [IMPORT_FINGERPRINT]: null, [IMPORT_READ_ONLY]: null };
    if (!isNew) await annotate(claim, { [IMPORT_STATE]: "switching", ...(replace !== "data-in-use" && cleared) });
    await run(SWITCH);
    await annotate(claim, { [IMPORT_STATE]: "complete", ...cleared, ...options.annotations });
    await run(FINISH);
    return bytes;
  });
}

/** Copies the content of a claim, and returns the bytes copied. */
export async function exportVolume(claim: ClaimRef, destination: Destination, progress: Progress): Promise<number> {
  const { client, namespace, name } = claim;
  const place = `persistentvolumeclaim/${name}`;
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
        for await (const entry of decode(archive, place, warn)) if (entry.path.split("/")[0] !== STAGING) yield entry;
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
function placementOfBound(name: string): ReturnType<typeof placementOf> {
  return { claims: [name], spec: { tolerations: [{ operator: "Exists", effect: "NoSchedule" }] } };
}

export async function annotate(claim: ClaimRef, annotations: Readonly<Record<string, string | null>>): Promise<void> {
  const claims = claim.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, claim.namespace);
  await claims.patch(claim.name, { type: "merge", body: { metadata: { annotations } } });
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
      place: `persistentvolumeclaim/${claim.name}`,
      fix: `run \`${stopCommand(claim, staying)}\`, then this command again`,
    });
  }
  for (const pod of users) await waitUntilGone(claim.client, pod);
}

function stopCommand({ namespace }: ClaimRef, pods: readonly Pod[]): string {
  return `tri stop ${[...new Set(pods.map(serviceOf))].join(" ")} -n ${namespace}`;
}
