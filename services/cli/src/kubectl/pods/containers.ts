import { type ContainerStatus, type Pod, type PodTemplateSpec, isPodReady } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ONE_OFF, isMember, isOnLostNode, isPrimary } from "@trireme/contracts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../objects/output.ts";
import { type Target, podsOf, subjectOf } from "../objects/resolve.ts";

/** One container of a pod. */
export interface ContainerRef {
  readonly pod: Pod;
  readonly container: string;
}

export interface ContainerOptions {
  readonly container?: string;
  /** Position among the running pods, sorted by name and counted from 1. */
  readonly index?: number;
}

export function statusOfContainer({ pod: { status }, container }: ContainerRef): ContainerStatus | undefined {
  const all = [status?.initContainerStatuses, status?.containerStatuses, status?.ephemeralContainerStatuses];
  return all.flat().find((one) => one?.name === container);
}

/** Returns the container that kubectl uses without `-c`. Prints a note if it defaults to the first of several. */
export function defaultContainer({ metadata, spec }: PodTemplateSpec): string {
  const names = (spec?.containers ?? []).map(({ name }) => name);
  const annotated = metadata?.annotations?.["kubectl.kubernetes.io/default-container"] ?? "";
  if (names.includes(annotated)) return annotated;
  if (names.length > 1) printNote(`Defaulted container "${names[0]}" out of: ${names.join(", ")}`);
  return names[0] ?? "";
}

/** Returns whether a pod is a running replica. */
export function isRunningReplica({ metadata, spec, status }: Pod): boolean {
  if (spec.readinessGates?.some(({ conditionType }) => conditionType === ONE_OFF)) return false;
  return status?.phase === "Running" && metadata.deletionTimestamp === undefined;
}

/**
 * Returns a running pod of an object, preferably a ready one, and of a database with standbys its primary. The choice
 * is stable while the pods do not change.
 */
export async function choosePod(client: ApiClient, target: Target, index?: number): Promise<Pod> {
  if (target.resource.kind === "Pod") return target.object as Pod;
  const pods = target.resource.namespaced ? await podsOf(client, target) : [];
  const running = pods
    .filter(isRunningReplica)
    .toSorted((a, b) => a.metadata.name.localeCompare(b.metadata.name, "en", { numeric: true }));
  const serving = running.filter((one) => !isMember(one) || isPrimary(one));
  const pod = index === undefined ? (serving.find(isPodReady) ?? serving[0]) : running[index - 1];
  if (pod !== undefined) return pod;
  if (index === undefined && running.length > 0) {
    const fix = `try again in a minute, or name one of its pods, such as ${running[0]!.metadata.name}`;
    throw cliError("not-ready", `${subjectOf(target)} has no primary`, { fix });
  }
  const node = pods.find(isOnLostNode)?.spec.nodeName;
  if (running.length === 0 && node !== undefined)
    throw cliError("not-ready", `${subjectOf(target)} has no running pod, because node ${node} is down`, {
      fix: `start or replace ${node}`,
    });
  throw cliError(
    "not-ready",
    `${subjectOf(target)} has no running pod${index === undefined ? "" : ` with index ${index}`}`,
  );
}

export async function chooseContainer(
  client: ApiClient,
  target: Target,
  options: ContainerOptions,
): Promise<ContainerRef> {
  const pod = await choosePod(client, target, options.index);
  return { pod, container: options.container ?? target.container ?? defaultContainer(pod) };
}
