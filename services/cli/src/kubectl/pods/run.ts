import { resolve } from "node:path";
import { HOSTNAME_LABEL, type KubeObject, type Pod, isPodTerminal } from "@trireme/api";
import { errorFrom, hasCode } from "@trireme/base";
import { type Storage, claimNamed } from "@trireme/compose";
import { isPullFailure } from "@trireme/diagnosis";
import { RUN_AS_USERNAME } from "@trireme/contracts";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { waitFor } from "../objects/follow.ts";
import { type Target, nameOf } from "../objects/resolve.ts";
import { type ContainerRef, statusOfContainer } from "./containers.ts";
import { type Interaction, exec, standardStreams } from "./exec.ts";

/** Maximum time between the end of a container's output and the report of its exit code. */
const EXIT_TIMEOUT_MS = 60_000;

/** Replaces the user of a one-off pod by `USER[:GID]`. */
export function setUser({ metadata, spec }: Pod, text: string): void {
  const [, user, group] = /^([\w.-]+)(?::(\d+))?$/.exec(text) ?? [];
  if (user === undefined) throw cliError("usage", `--user ${text} is not a user with an optional numeric group`);
  const container = spec.containers[0]!;
  const id = user === "root" ? 0 : /^\d+$/.test(user) ? Number(user) : undefined;
  Object.assign((container.securityContext ??= {}), { runAsUser: id, runAsGroup: group && Number(group) });
  Object.assign((metadata.annotations ??= {}), {
    [RUN_AS_USERNAME + container.name]: id === undefined ? user : undefined,
  });
}

/** Adds the mount `SOURCE:PATH[:ro]` to a one-off pod. Returns the source if it is a path of the caller's `machine`. */
export function addMount(
  { spec }: Pod,
  text: string,
  machine: Storage["machine"],
  claims: readonly KubeObject[],
): string | undefined {
  const [, source, mountPath = "", mode] = /^([^:]+):(\/[^:]*)(?::(?:(ro)|rw|[zZ])(?:,[zZ])?)?$/.exec(text) ?? [];
  if (source === undefined) throw cliError("usage", `--volume ${text} is not SOURCE:/PATH or SOURCE:/PATH:ro`);
  const isPath = /^[./]/.test(source);
  if (isPath && machine === undefined) {
    throw cliError("usage", `${source} cannot be mounted, because the cluster's pods do not run on this machine`, {
      fix: "pass the data through standard input or output, or use `tri cp`",
    });
  }
  if (isPath && machine?.node !== undefined)
    spec.nodeSelector = { ...spec.nodeSelector, [HOSTNAME_LABEL]: machine.node };
  const container = spec.containers[0]!;
  const name = `run-${(spec.volumes ??= []).length}`;
  spec.volumes.push({
    name,
    ...(isPath
      ? { hostPath: { path: resolve(source) } }
      : { persistentVolumeClaim: { claimName: claimNamed(source, claims) } }),
  });
  const others = (container.volumeMounts ?? []).filter((one) => one.mountPath !== mountPath);
  container.volumeMounts = [...others, { name, mountPath, readOnly: mode === "ro" }];
  return isPath ? resolve(source) : undefined;
}

/** Waits until a new pod with direct streams has started, connects it to those of this process, and returns its exit code. */
export async function attachToNew(
  client: Access["client"],
  target: Target<Pod>,
  interaction: Interaction,
  deadline: AbortSignal | undefined,
): Promise<number> {
  const container = target.object.spec.containers[0]!.name;
  const refOf = (pod: Pod | undefined): ContainerRef => {
    if (pod === undefined) throw cliError("not-found", `${nameOf(target)} was deleted`);
    return { pod, container };
  };
  const ref = await waitFor(client, target, (pod) => (hasStarted(refOf(pod)) ? refOf(pod) : undefined), deadline);
  await exec(client, ref, [], standardStreams(interaction)).catch((thrown: unknown) => {
    if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
    throw cliError("unavailable", `${errorFrom(thrown).message}; the output is incomplete`, {
      place: nameOf(target),
      fix: "without --rm the command runs on, and `tri ps` shows its end; check its effects before you repeat it",
    });
  });
  // The next command must find the pod ended.
  return waitFor(client, target, (pod) => exitCodeOf(refOf(pod)), AbortSignal.timeout(EXIT_TIMEOUT_MS));
}

/** Throws if the container cannot start. */
function hasStarted(ref: ContainerRef): boolean {
  const { running, waiting } = statusOfContainer(ref)?.state ?? {};
  if (running !== undefined || exitCodeOf(ref) !== undefined) return true;
  const place = `pod/${ref.pod.metadata.name}`;
  const { reason = "", message = reason } = waiting ?? {};
  if (isPullFailure(reason)) throw cliError("image-not-found", message, { place });
  if (isPodTerminal(ref.pod))
    throw cliError("not-ready", ref.pod.status?.message ?? "an init container failed", { place });
  return false;
}

function exitCodeOf(ref: ContainerRef): number | undefined {
  const { state, lastState } = statusOfContainer(ref) ?? {};
  const { reason, message = "", exitCode } = state?.terminated ?? lastState?.terminated ?? {};
  if (reason === "StartError") throw cliError("exec-failed", message);
  return exitCode;
}
