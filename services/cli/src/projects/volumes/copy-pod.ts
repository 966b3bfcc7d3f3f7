/** A pod that mounts a claim for the duration of a copy. It needs the role `edit`, and passes Pod Security `baseline`. */
import { PODS, type Pod, isPodTerminal } from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import { BUSYBOX_IMAGE, COPY_LABEL } from "@trireme/contracts";
import { readOneOffProblems } from "@trireme/release";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { onInterrupt } from "../../shared/interrupt.ts";
import { waitFor } from "../../kubectl/objects/follow.ts";
import { printable } from "../../kubectl/objects/output.ts";
import { type Streams, exec } from "../../kubectl/pods/exec.ts";
import type { Placement } from "./mounts.ts";

export interface ClaimRef {
  readonly client: Access["client"];
  readonly namespace: string;
  readonly name: string;
}

/** Runs a shell script in the volume's root folder, and returns its output unless `streams` takes it. */
export type RunScript = (script: string, streams?: Partial<Streams>) => Promise<string>;

export const CONTAINER = "copy";
const START_TIMEOUT_MS = 180_000;
const STOP_TIMEOUT_MS = 120_000;
const MAX_MESSAGE = 2000;
/** The pod exits after this time without a command, in case its client was killed. */
const IDLE_SECONDS = 120;
const MAIN = `trap exit TERM
idle=0
while [ $((idle += 1)) -le ${IDLE_SECONDS} ]; do
  sleep 1 & wait
  set -- /proc/[0-9]*
  [ $# = 1 ] || idle=0
done`;

export function copyPod(claim: string, purpose: "import" | "export", { claims, spec }: Placement): Pod {
  const prefix = `tri-${purpose}-${claim}`.slice(0, 240).replace(/[.-]+$/, "");
  return {
    // A claim has one pod for imports, so that they cannot overlap.
    metadata: {
      ...(purpose === "import" ? { name: prefix } : { name: "", generateName: `${prefix}-` }),
      labels: { [COPY_LABEL]: purpose },
    },
    spec: {
      ...spec,
      restartPolicy: "Never",
      automountServiceAccountToken: false,
      containers: [
        {
          name: CONTAINER,
          image: BUSYBOX_IMAGE,
          command: ["/bin/sh", "-c", MAIN],
          // Leave the default capabilities, which setting owners needs.
          securityContext: { runAsUser: 0, allowPrivilegeEscalation: false },
          volumeMounts: [{ name: "volume-0", mountPath: "/volume", readOnly: purpose === "export" }],
        },
      ],
      // The other claims are only listed, so that the scheduler binds them on the same node.
      volumes: claims.map((claimName, i) => ({ name: `volume-${i}`, persistentVolumeClaim: { claimName } })),
    },
  };
}

/**
 * Starts a pod, runs `work`, and deletes the pod. A pod of the same name is deleted first, which ends its copy.
 * `onScheduled` runs before the pod has started.
 */
export async function withCopyPod<T>(
  claim: ClaimRef,
  wanted: Pod,
  work: (run: RunScript, pod: Pod) => Promise<T>,
  onScheduled?: (pod: Pod) => Promise<void>,
): Promise<T> {
  const { client, namespace, name } = claim;
  const pods = client.resource<Pod>(PODS, namespace);
  const place = `volume/${name}`;
  const remove = ({ metadata }: Pod): Promise<unknown> =>
    ignoring(["NotFound", "Conflict"], pods.delete(metadata.name, { preconditions: { uid: metadata.uid ?? "" } }));
  const [lost] = await readOneOffProblems(client, namespace, [], wanted);
  if (lost !== undefined) throw cliError("node-down", lost.message, { place, fix: lost.fix });
  const earlier = wanted.metadata.name ? await ignoreNotFound(pods.get(wanted.metadata.name)) : undefined;
  if (earlier !== undefined) {
    await remove(earlier);
    await waitUntilGone(client, earlier);
  }
  let pod = await pods.create(wanted);
  using _cleanUp = onInterrupt(() => remove(pod));
  const run: RunScript = async (script, streams) => {
    const text = { stdout: "", stderr: "" };
    const keep = (key: keyof typeof text) => (data: Buffer) => {
      text[key] = (text[key] + data.toString()).slice(0, MAX_MESSAGE);
    };
    const command = ["/bin/sh", "-ec", `cd /volume\n${script}`];
    const all = { stdout: keep("stdout"), stderr: keep("stderr"), ...streams };
    const code = await exec(client, { pod, container: CONTAINER }, command, all);
    if (code === 0) return text.stdout.trim();
    const isFull = /No space left|quota exceeded/i.test(text.stderr);
    throw cliError("copy-failed", printable(text.stderr).trim() || `the copy was stopped (exit code ${code})`, {
      place,
      fix: isFull
        ? "free space on the node or enlarge the volume (x-trireme.size); it holds the old and the new data at once"
        : "run this command again",
    });
  };
  try {
    pod = await waitForPod(claim, pod, ({ spec }) => Boolean(spec.nodeName));
    await onScheduled?.(pod);
    pod = await waitForPod(claim, pod, ({ status }) => status?.containerStatuses?.[0]?.state?.running !== undefined);
    return await work(run, pod);
  } finally {
    // The pod exits by itself if this fails, and the failure must not replace the result of the copy.
    await Promise.allSettled([remove(pod)]);
  }
}

function waitForPod(
  { client, name, namespace }: ClaimRef,
  object: Pod,
  isReached: (pod: Pod) => boolean,
): Promise<Pod> {
  let last = object;
  const check = (now: Pod | undefined): Pod | undefined => {
    if (now === undefined || isPodTerminal(now)) throw cliError("not-ready", "it has stopped");
    last = now;
    return isReached(now) ? now : undefined;
  };
  return waitFor(client, { resource: PODS, object }, check, AbortSignal.timeout(START_TIMEOUT_MS)).catch(
    (cause: unknown) => {
      if (!hasCode(cause, "Timeout")) throw cause;
      const reason = last.status?.conditions?.find(({ status, message }) => status === "False" && message)?.message;
      throw cliError("not-ready", printable(`no pod could mount volume ${name}${reason ? `: ${reason}` : ""}`), {
        place: `volume/${name}`,
        fix: `see \`tri why volume/${name} -p ${namespace}\` and \`tri events -p ${namespace}\``,
      });
    },
  );
}

export async function waitUntilGone(client: ClaimRef["client"], object: Pod): Promise<void> {
  const deadline = AbortSignal.timeout(STOP_TIMEOUT_MS);
  await waitFor(client, { resource: PODS, object }, (pod) => (pod === undefined ? true : undefined), deadline);
}
