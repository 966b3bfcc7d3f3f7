import { type Container, type KubeObject, type Pod, controllerOf } from "@trireme/api";
import { NAME_LABEL, isComposeService, isFromComposeFile } from "@trireme/contracts";
import { type Fix, referenceTo } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import type { CreationFailure } from "./foreign-text.ts";

/** Builds a command line. Each value becomes one word for a POSIX shell; objects are written as JSON. */
export function sh(parts: TemplateStringsArray, ...values: readonly unknown[]): string {
  const words = values.map((value) => (typeof value === "string" ? value : JSON.stringify(value ?? null)));
  const quote = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);
  // Replace control characters: an escape sequence could hide a closing quote on the terminal.
  return String.raw({ raw: parts }, ...words.map((word) => quote(word.replaceAll(/\p{Cc}/gu, "?"))));
}

/** Appends the option that selects an object's compose project, or else its namespace. Only `tri` has `-p`. */
export function inScopeOf(object: KubeObject, command: string): string {
  const option = command.startsWith("tri ") && isFromComposeFile(object) ? "-p" : "-n";
  return command + sh` ${option} ${object.metadata.namespace}`;
}

/** Returns the argument of `tri` that selects an object: the name of a compose service, or else `<kind>/<name>`. */
export function argumentFor(object: KubeObject): string {
  const isService = object.kind !== "Pod" && isComposeService(object) && controllerOf(object) === undefined;
  return isService ? object.metadata.name : referenceTo(object);
}

/** Returns a fix whose command runs in the object's namespace. */
export function fixIn(object: KubeObject, description: string, command: string): Fix {
  return { description, command: inScopeOf(object, command) };
}

export const complete = (fix: Fix): Fix => ({ ...fix, isComplete: true });

/** Returns the workload whose template defines a pod as `<kind>/<name>`, or else the pod itself. */
export function workloadOf(facts: Facts, pod: Pod): string {
  const direct = controllerOf(pod);
  const replicaSet = direct?.kind === "ReplicaSet" ? named(facts.replicaSets, direct.name) : undefined;
  const owner = (replicaSet && controllerOf(replicaSet)) ?? direct;
  return owner === undefined ? referenceTo(pod) : `${owner.kind?.toLowerCase()}/${owner.name}`;
}

/** A change to the spec of a pod. */
export interface PodChange {
  readonly description: string;
  /** A strategic merge patch of the spec. */
  readonly patch: object;
  /** The key of a compose service that corresponds to the field. */
  readonly composeKey?: string;
}

/** Returns the fix that applies a change to the pod's source: its compose file, its workload or the pod itself. */
export function changePod(facts: Facts, pod: Pod, { description, patch, composeKey }: PodChange): Fix {
  const { name, namespace, labels = {} } = pod.metadata;
  const workload = workloadOf(facts, pod);
  if (composeKey !== undefined && isComposeService(pod)) {
    const place = `services.${labels[NAME_LABEL]}.${composeKey}`;
    return { description: `${description} (${place} in the compose file)`, command: "tri apply -f compose.yaml" };
  }
  const command = (body: object): string => sh`kubectl patch ${workload} -n ${namespace} -p ${body}`;
  const ofTemplate = command({ spec: { template: { spec: patch } } });
  switch (workload.split("/")[0]) {
    case "deployment":
    case "daemonset":
      return { description, command: ofTemplate };
    case "statefulset":
    case "replicaset":
    case "replicationcontroller":
      // Also delete the pod, because these controllers do not replace one that never became ready.
      return { description, command: ofTemplate + sh` && tri delete pod ${name} -n ${namespace}` };
    case "pod":
      return {
        description: `${description} (this recreates the pod)`,
        command: `${command({ spec: patch })} --dry-run=client -o json | kubectl replace --force -f -`,
      };
    default:
      return {
        description: `${description} in the manifest of ${workload}`,
        command: "kubectl replace --force -f FILE",
      };
  }
}

/** Returns the patch of a pod spec that sets fields of one container. */
export function containerPatch(pod: Pod, { name }: Container, fields: object): object {
  const list = pod.spec.containers.some((container) => container.name === name) ? "containers" : "initContainers";
  return { [list]: [{ name, ...fields }] };
}

/** Returns the fixes for a failure whose cause is another object. */
export function fixesForFailure(object: KubeObject, failure: CreationFailure | undefined): Fix[] {
  if (failure === undefined || failure.reason === "RunsAsRoot") return [];
  const { name } = failure;
  if (failure.reason === "QuotaExceeded") {
    const patch = { spec: { hard: { [failure.resource]: "LIMIT" } } };
    return [fixIn(object, "Raise the quota", sh`kubectl patch resourcequota ${name} -p ${patch}`)];
  }
  const { kind } = failure;
  if (failure.reason === "MissingKey") {
    const patch = { [kind === "secret" ? "stringData" : "data"]: { [failure.key]: "VALUE" } };
    return [fixIn(object, "Add the key", sh`kubectl patch ${kind} ${name} -p ${patch}`)];
  }
  if (kind === "serviceaccount") {
    return [fixIn(object, "Create the ServiceAccount", sh`kubectl create serviceaccount ${name}`)];
  }
  const keys = keysUsedBy(object as Pod, name).map((key) => sh` --from-literal=${key}=VALUE`);
  const create = kind === "secret" ? sh`kubectl create secret generic ${name}` : sh`kubectl create configmap ${name}`;
  return [fixIn(object, `Create the ${kind === "secret" ? "Secret" : "ConfigMap"}`, create + keys.join(""))];
}

/** Returns the keys of a ConfigMap or Secret that a pod's variables refer to, or a placeholder. */
function keysUsedBy({ spec }: Pod, name: string | undefined): string[] {
  const keys = [...(spec.initContainers ?? []), ...(spec.containers ?? [])]
    .flatMap(({ env = [] }) =>
      env.flatMap(({ valueFrom }) => valueFrom?.configMapKeyRef ?? valueFrom?.secretKeyRef ?? []),
    )
    .flatMap((reference) => (reference.name === name ? (reference.key ?? []) : []));
  return keys.length > 0 ? [...new Set(keys)] : ["KEY"];
}
