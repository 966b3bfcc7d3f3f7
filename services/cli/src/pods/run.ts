import {
  type Container,
  type CronJob,
  type Pod,
  type Service,
  type StatefulSet,
  labelSelectorMatches,
  labelSelectorRequirements,
  isPodTerminal,
} from "@trireme/api";
import { hasCode } from "@trireme/base";
import { isPullFailure } from "@trireme/diagnosis";
import { ANONYMOUS_VOLUMES, VOLUME_ANNOTATIONS } from "@trireme/extensions";
import type { Access } from "../access/access.ts";
import { cliError } from "../errors/problem.ts";
import { waitFor } from "../objects/follow.ts";
import { printNote } from "../objects/output.ts";
import { type Target, nameOf } from "../objects/resolve.ts";
import { write } from "./channels.ts";
import { type ContainerRef, ONE_OFF, defaultContainer, statusOfContainer } from "./containers.ts";
import { type Interaction, connect, relay, standardStreams } from "./exec.ts";
import { logPath } from "./logs.ts";

/** Maximum time between the end of a container's output and the report of its exit code. */
const EXIT_TIMEOUT_MS = 60_000;

/** Returns a pod that runs the main container of a workload once, with its environment and volumes. */
export function oneOffPod(target: Target, services: readonly Service[]): Pod {
  const { name, namespace = "" } = target.object.metadata;
  const owner = ((target.object as CronJob).spec?.jobTemplate ?? target.object) as StatefulSet;
  const { template, selector, volumeClaimTemplates = [], ordinals } = structuredClone(owner.spec) ?? {};
  if (template?.spec === undefined)
    throw cliError("usage", `${nameOf(target)} has no pod template`, { fix: "name an application, or add --image" });
  const { hostname: _hostname, subdomain: _subdomain, ...spec } = template.spec;
  const main = defaultContainer(template);
  const container: Container = spec.containers.find((one) => one.name === main)!;
  for (const field of ["ports", "livenessProbe", "readinessProbe", "startupProbe"] as const) delete container[field];
  // Keep the labels for NetworkPolicies. Drop only those that would get the pod adopted or send it traffic.
  const given = template.metadata?.labels ?? {};
  const selectors = [
    ...(["Deployment", "StatefulSet"].includes(target.resource.kind) ? [] : [selector]),
    ...services.flatMap((one) => (one.spec.publishNotReadyAddresses ? [{ matchLabels: one.spec.selector ?? {} }] : [])),
  ];
  const dropped = selectors.filter((one) => labelSelectorMatches(one, given)).flatMap(labelSelectorRequirements);
  const labels = Object.entries(given).filter(([label]) => !dropped.some(({ key }) => key === label));
  const claims = volumeClaimTemplates.map(({ metadata }) => ({
    name: metadata.name,
    persistentVolumeClaim: { claimName: `${metadata.name}-${name}-${ordinals?.start ?? 0}` },
  }));
  // As in compose, a one-off container gets anonymous volumes of its own.
  const anonymous = [
    ...(template.metadata?.annotations?.[ANONYMOUS_VOLUMES]?.split(",") ?? []),
    ...volumeClaimTemplates.flatMap(({ metadata }) =>
      metadata.annotations?.[VOLUME_ANNOTATIONS.source] ? metadata.name : [],
    ),
  ];
  const volumes = [...(spec.volumes ?? []), ...claims].map((one) =>
    anonymous.includes(one.name) ? { name: one.name, emptyDir: {} } : one,
  );
  return {
    metadata: {
      name: "",
      generateName: `${name}-run-`,
      namespace,
      labels: Object.fromEntries(labels),
      annotations: template.metadata?.annotations ?? {},
    },
    spec: {
      ...spec,
      containers: [container],
      volumes,
      readinessGates: [{ conditionType: ONE_OFF }],
    },
  };
}

/** Waits until a new pod has started, connects it to the standard streams, and returns its exit code. */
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
  const exited = () => waitFor(client, target, (pod) => exitCodeOf(refOf(pod)), AbortSignal.timeout(EXIT_TIMEOUT_MS));
  // Attaching fails if the container has just exited, which is not an error.
  const unlessExited = async (failure: unknown): Promise<undefined> => {
    if (hasCode(failure, "Forbidden")) throw failure;
    await exited().catch(() => Promise.reject(failure as Error));
  };
  const printLog = async (follow: boolean): Promise<void> => {
    for await (const data of client.stream(logPath(ref, { follow }))) await write(process.stdout, data);
  };
  const streams = standardStreams(interaction);
  const needsInput = interaction.stdin && exitCodeOf(ref) === undefined;
  const channels = needsInput ? await connect(client, ref, [], streams).catch(unlessExited) : undefined;
  if (channels !== undefined && interaction.tty) {
    printNote("If you don't see a command prompt, try pressing enter.");
    await printLog(false);
    await relay(channels, streams).catch(unlessExited);
  } else {
    // Read the output from the log, which also has what was written before the attach.
    const output = printLog(true);
    const input = channels && relay(channels, { ...streams, stdout() {}, stderr() {} }).catch(unlessExited);
    await Promise.race([output, Promise.all([output, input])]);
  }
  return exited();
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
