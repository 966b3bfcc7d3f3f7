import { ownValue } from "@trireme/base";
import { when } from "../../../behavior/warnings.ts";
import type { KubeObject } from "../../../schema/resource.ts";
import { dnsLabelProblems, labelValueProblems } from "../../../values/names.ts";
import type { NodeSelectorTerm } from "../reference-schema.ts";
import type { Volume } from "../volumes/source-schema.ts";
import { byteWarnings, sourceWarnings } from "../volumes/warnings.ts";
import type { PodSpec, PodTemplateSpec } from "./schema.ts";
import { containersOf } from "./validation/references.ts";

export function nameWarnings({ metadata: { name } }: KubeObject, use = "Pod names and hostnames"): string[] {
  const advice = "which can result in surprising behavior; a DNS label is recommended";
  return when(dnsLabelProblems(name).length > 0, `metadata.name: this is used in ${use}, ${advice}`);
}

export function* workloadWarnings(
  workload: KubeObject & { spec: { template?: PodTemplateSpec } },
  old: KubeObject | undefined,
): Generator<string> {
  if (old === undefined && workload.kind !== "DaemonSet") yield* nameWarnings(workload);
  if (workload.metadata.generation === old?.metadata.generation) return;
  if (workload.spec.template) yield* podWarnings(workload.spec.template, "spec.template.");
}

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution";
const NO_SELECTOR = "a null labelSelector results in matching no pod";

const NODE_LABELS: Readonly<Record<string, string>> = {
  "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
  "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
  "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
  "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
  "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
  "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
};

const ANNOTATIONS: readonly (readonly [key: RegExp, text: string])[] = [
  [
    /^scheduler\.alpha\.kubernetes\.io\/critical-pod$/,
    'non-functional in v1.16+; use the "priorityClassName" field instead',
  ],
  [
    /^security\.alpha\.kubernetes\.io\/(?:unsafe-)?sysctls$/,
    'non-functional in v1.11+; use the "sysctls" field instead',
  ],
  [
    /^(?:container\.)?seccomp\.security\.alpha\.kubernetes\.io\//,
    'non-functional in v1.27+; use the "seccompProfile" field instead',
  ],
  [
    /^container\.apparmor\.security\.beta\.kubernetes\.io\//,
    'deprecated since v1.30; use the "appArmorProfile" field instead',
  ],
];

/** Yields the warnings for a pod or template. `prefix` is its path with a final dot, or empty. */
export function* podWarnings({ metadata, spec }: PodTemplateSpec, prefix: string): Generator<string> {
  const path = `${prefix}spec`;
  for (const key of Object.keys(metadata?.annotations ?? {})) {
    const text = ANNOTATIONS.find(([pattern]) => pattern.test(key))?.[1];
    if (text !== undefined) yield `${prefix}metadata.annotations[${key}]: ${text}`;
  }
  yield* placementWarnings(spec, path);
  for (const [index, volume] of (spec.volumes ?? []).entries()) {
    yield* sourceWarnings(volume, `${path}.volumes[${index}]`);
    yield* fileWarnings(volume);
  }
  for (const [index, { ip }] of repeated(spec.hostAliases, (alias) => alias.ip)) {
    yield `${path}.hostAliases[${index}].ip: duplicate ip "${ip}"`;
  }
  for (const [index, { name }] of repeated(spec.imagePullSecrets, (secret) => secret.name)) {
    yield `${path}.imagePullSecrets[${index}].name: duplicate name "${name ?? ""}"`;
  }
  for (const [index, { name }] of (spec.imagePullSecrets ?? []).entries()) {
    if (!name) yield `${path}.imagePullSecrets[${index}].name: invalid empty name ""`;
  }
  yield* byteWarnings(spec.overhead, `${path}.overhead`);
  yield* containerWarnings(spec, path);
}

/** Yields the items whose key an earlier item has. */
function* repeated<T>(items: readonly T[] | undefined, keyOf: (item: T) => unknown): Generator<[number, T]> {
  const seen = new Set<unknown>();
  for (const [index, item] of (items ?? []).entries()) {
    if (seen.has(keyOf(item))) yield [index, item];
    seen.add(keyOf(item));
  }
}

function* placementWarnings(spec: PodSpec, path: string): Generator<string> {
  for (const key of Object.keys(spec.nodeSelector ?? {})) {
    const text = ownValue(NODE_LABELS, key);
    if (text !== undefined) yield `${path}.nodeSelector[${key}]: ${text}`;
  }
  const nodes = spec.affinity?.nodeAffinity;
  for (const [index, term] of (nodes?.[REQUIRED]?.nodeSelectorTerms ?? []).entries()) {
    yield* termWarnings(term, `${path}.affinity.nodeAffinity.${REQUIRED}.nodeSelectorTerms[${index}]`);
  }
  for (const [index, { preference }] of (nodes?.[PREFERRED] ?? []).entries()) {
    yield* termWarnings(preference, `${path}.affinity.nodeAffinity.${PREFERRED}[${index}].preference`);
  }
  for (const [index, { topologyKey, labelSelector }] of (spec.topologySpreadConstraints ?? []).entries()) {
    const at = `${path}.topologySpreadConstraints[${index}]`;
    const text = ownValue(NODE_LABELS, topologyKey);
    if (text !== undefined) yield `${at}.topologyKey: ${topologyKey} is ${text}`;
    if (!labelSelector) yield `${at}.labelSelector: ${NO_SELECTOR}`;
  }
  for (const kind of ["podAffinity", "podAntiAffinity"] as const) {
    const at = `${path}.affinity.${kind}`;
    for (const [index, term] of (spec.affinity?.[kind]?.[REQUIRED] ?? []).entries()) {
      if (!term.labelSelector) yield `${at}.${REQUIRED}[${index}].labelSelector: ${NO_SELECTOR}`;
    }
    for (const [index, { podAffinityTerm: term }] of (spec.affinity?.[kind]?.[PREFERRED] ?? []).entries()) {
      if (!term.labelSelector) yield `${at}.${PREFERRED}[${index}].podAffinityTerm.labelSelector: ${NO_SELECTOR}`;
    }
  }
}

function* termWarnings({ matchExpressions = [] }: NodeSelectorTerm, path: string): Generator<string> {
  for (const [index, { key, values = [] }] of matchExpressions.entries()) {
    const at = `${path}.matchExpressions[${index}]`;
    const text = ownValue(NODE_LABELS, key);
    if (text !== undefined) yield `${at}.key: ${key} is ${text}`;
    for (const [i, value] of values.entries()) {
      for (const problem of labelValueProblems(value)) yield `${at}.values[${i}]: ${value} is invalid, ${problem}`;
    }
  }
}

function* fileWarnings({ name, configMap, secret, downwardAPI, projected }: Volume): Generator<string> {
  const sources = projected?.sources ?? [];
  if (sources.some((source) => Object.keys(source).length === 0)) {
    yield `volume "${name}" (Projected) has no sources provided`;
  }
  const files: readonly { path: string }[] =
    (configMap ?? secret ?? downwardAPI)?.items ??
    sources.flatMap<{ path: string }>(
      (one) => (one.configMap ?? one.secret ?? one.downwardAPI)?.items ?? one.serviceAccountToken ?? [],
    );
  const kind = configMap ? `ConfigMap "${configMap.name}"` : secret ? `Secret "${secret.secretName}"` : undefined;
  // After sorting, a path that contains others is directly before one of them.
  const paths = files.map(({ path }) => (path.endsWith("/") ? path : `${path}/`)).toSorted();
  for (const [index, path] of paths.entries()) {
    const previous = paths[index - 1];
    if (previous === undefined || !path.startsWith(previous)) continue;
    const volume = `volume "${name}" (${kind ?? (projected ? "Projected" : "DownwardAPI")})`;
    yield `${volume}: overlapping paths: "${path.slice(0, -1)}" with "${previous.slice(0, -1)}"`;
  }
}

function* containerWarnings(spec: PodSpec, path: string): Generator<string> {
  const numbers = new Map<string, string>();
  const names = new Map<string, string>();
  for (const [at, { resources, env, ports = [] }] of containersOf(spec, path)) {
    for (const part of ["limits", "requests"] as const)
      yield* byteWarnings(resources?.[part], `${at}.resources.${part}`);
    for (const [index, { name, value = "" }] of repeated(env, (variable) => variable.name)) {
      // A definition may extend the previous one, as in `$(PATH):/opt/bin`.
      if (value.includes(`$(${name})`) && value !== `$(${name})`) continue;
      yield `${at}.env[${index}]: hides previous definition of "${name}", which may be dropped when using apply`;
    }
    for (const [index, { name, containerPort, protocol, hostIP = "", hostPort = 0 }] of ports.entries()) {
      const here = `${at}.ports[${index}]`;
      const key = [containerPort, protocol, hostIP, hostPort].join(" ");
      if (hostIP && !hostPort) yield `${here}: hostIP set without hostPort`;
      if (numbers.has(key)) yield `${here}: duplicate port definition with ${numbers.get(key)}`;
      else numbers.set(key, here);
      if (!name) continue;
      const first = names.get(name);
      if (first === undefined) names.set(name, here);
      else yield `${here}: duplicate port name "${name}" with ${first}, which services and probes will use`;
    }
  }
}
