/**
 * The differences between a deployed project and its files that an apply keeps. They are found by comparison, since
 * the users of a namespace can write managedFields. Values are never shown.
 */
import {
  ADMITS_PUBLISHED,
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  HORIZONTALPODAUTOSCALERS,
  INGRESSES,
  JOBS,
  type KubeObject,
  MEMBER_KINDS,
  NETWORKPOLICIES,
  type NetworkPolicy,
  PODS,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  type Resource,
  SERVICES,
  STATEFULSETS,
  controllerOf,
  decodeStrict,
  jsonEqual,
  stringifyObject,
} from "@trireme/api";
import { applyDefaults, serverSideApply } from "@trireme/api-machinery";
import { isRecord, parseJson } from "@trireme/base";
import {
  COMPOSE_MANAGER,
  CONVERTED,
  LOOPBACK_PORTS,
  NAME_LABEL,
  PART_OF_LABEL,
  SECRET_LABEL,
  STOPPED,
  isStopped,
} from "@trireme/contracts";
import { isConverted } from "./members.ts";

interface Drift {
  readonly subject: string;
  readonly text: string;
}

/** The kinds that run programs or direct traffic. */
export const ACTIVE_KINDS: readonly Resource[] = [
  DEPLOYMENTS,
  STATEFULSETS,
  DAEMONSETS,
  CRONJOBS,
  JOBS,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  PODS,
  SERVICES,
  INGRESSES,
  NETWORKPOLICIES,
  HORIZONTALPODAUTOSCALERS,
];

/** The kinds whose controllers create objects of a kind. */
const CREATORS: Readonly<Record<string, readonly string[]>> = {
  Pod: ["ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "Job"],
  ReplicaSet: ["Deployment"],
  Job: ["CronJob"],
};

/** Fields that the cluster fills in, or that `scale`, `stop` and `restart` set. */
const AUTOMATIC = [
  /^(?:status|metadata)\b/,
  /^spec\.(?:replicas|clusterIPs?|ipFamil\w+|ingressClassName|selector\.matchLabels|ports\[.*\]\.nodePort)\b/,
  /^spec\.template\.metadata\.labels\.(?:batch\.kubernetes\.io\/)?(?:controller-uid|job-name)$/,
  new RegExp(String.raw`\.(?:kubectl\.kubernetes\.io/restartedAt|${STOPPED})$`),
];

/**
 * Whether an apply of `desired` would leave the member `live` as it is. It merges as the server does, but without the
 * fields that the server allocates or admission adds, so only a dry run confirms a difference.
 */
export function isApplied(desired: KubeObject, live: KubeObject): boolean {
  const resource: Resource = MEMBER_KINDS.find(({ kind }) => kind === desired.kind)!;
  const decoded = (object: KubeObject): KubeObject =>
    decodeStrict(resource, parseJson(stringifyObject(object)), "Ignore").object;
  const request = { resource, live, applied: decoded(desired), manager: COMPOSE_MANAGER, force: true, now: "" };
  const normal = (object: KubeObject): KubeObject =>
    applyDefaults(resource, decoded({ ...object, metadata: { ...object.metadata, managedFields: [] } }));
  return jsonEqual(normal(serverSideApply(request)), normal(live));
}

/** Describes the fields that an object has `after` the dry run of an apply, although the `desired` one lacks them. */
export function addedFields(desired: KubeObject, after: KubeObject): Drift[] {
  const resource: Resource | undefined = MEMBER_KINDS.find(({ kind }) => kind === desired.kind);
  if (resource === undefined || resource.kind === "PersistentVolumeClaim") return [];
  const { kind, singular } = resource;
  const { labels, name, namespace } = desired.metadata;
  const wanted = applyDefaults(resource, decodeStrict(resource, parseJson(JSON.stringify(desired))).object);
  const isAutomatic = (path: string): boolean =>
    AUTOMATIC.some((one) => one.test(path)) || (path === "spec.suspend" && isStopped(after));
  const paths = differences(wanted, after, "").filter((path) => !isAutomatic(path));
  // The annotations of these kinds direct traffic.
  if (["Ingress", "Service", "NetworkPolicy"].includes(kind)) {
    const annotations = differences(desired.metadata.annotations, after.metadata.annotations, "annotations");
    const automatic = ["/last-applied-configuration", CONVERTED, LOOPBACK_PORTS];
    paths.push(...annotations.filter((path) => !automatic.some((key) => path.endsWith(key))));
  }
  const fix = `remove it with \`kubectl edit ${singular} ${name} -n ${namespace}\``;
  return paths.map((path) => ({
    subject: labels?.[NAME_LABEL] ?? `${singular} ${name}`,
    text: `${describePath(path)} is not in the file, and apply keeps it; ${fix}`,
  }));
}

function differences(wanted: unknown, live: unknown, path: string): string[] {
  if (Array.isArray(live)) {
    const keyOf = (item: unknown, index: number): string =>
      String(fieldOf(item, "mountPath") ?? fieldOf(item, "name") ?? index);
    const known = new Map((Array.isArray(wanted) ? wanted : []).map((item: unknown, i) => [keyOf(item, i), item]));
    return live.flatMap((item: unknown, i) => {
      const own = known.get(keyOf(item, i));
      const at = `${path}[${keyOf(item, i)}]`;
      return own === undefined ? at : differences(own, item, at);
    });
  }
  if (!isRecord(live)) return (live ?? "") === (wanted ?? "") ? [] : [path];
  return Object.entries(live).flatMap(([key, value]) =>
    differences(fieldOf(wanted, key), value, path === "" ? key : `${path}.${key}`),
  );
}

const fieldOf = (value: unknown, key: string): unknown => (isRecord(value) ? Reflect.get(value, key) : undefined);

const describePath = (path: string): string =>
  path
    .replace(/^.*?\btemplate\.spec\./, "")
    .replace(/^containers\[([^\]]*)\]$/, "container $1")
    .replace(/^containers\[[^\]]*\]\.env\[(.*)\]$/, "environment $1");

/** Describes the `live` objects of {@link ACTIVE_KINDS} that are neither `planned` nor created by another one. */
export function addedObjects(
  live: readonly { readonly resource: Resource; readonly object: KubeObject }[],
  planned: readonly KubeObject[],
): Drift[] {
  const kinds = new Map(live.map(({ object, resource }) => [object.metadata.uid, resource.kind]));
  return live.flatMap(({ object, resource: { kind, singular } }) => {
    const { labels, name, namespace, uid } = object.metadata;
    if (planned.some(({ metadata }) => metadata.uid === uid)) return [];
    // The remaining members belong to services that the apply skips, or reports as orphans.
    const isMember = MEMBER_KINDS.some((one) => one.kind === kind) && labels?.[PART_OF_LABEL] === namespace;
    if (isMember && labels?.[SECRET_LABEL] === undefined && isConverted({ object })) return [];
    if (CREATORS[kind]?.includes(kinds.get(controllerOf(object)?.uid) ?? "")) return [];
    const fix = `remove it with \`tri delete ${singular} ${name} -n ${namespace}\``;
    return { subject: `${singular} ${name}`, text: `is not in the file, and apply keeps it; ${fix}` };
  });
}

/** Describes the change of a service's policy, other than that of its published ports. */
export function describeNetworkChange(old: NetworkPolicy | undefined, next: NetworkPolicy | undefined): string[] {
  const isClosed = (policy?: NetworkPolicy): boolean => policy?.spec.policyTypes?.includes("Ingress") ?? false;
  if (isClosed(next) && !isClosed(old))
    return ["closes to other projects, except on shared networks and published ports"];
  const hasPrivatePorts = (policy?: NetworkPolicy): boolean =>
    policy?.metadata.annotations?.[ADMITS_PUBLISHED] === undefined;
  const closes = isClosed(next) && hasPrivatePorts(next) && !hasPrivatePorts(old);
  const [a, b] = [old, next].map((one) => [one?.spec.ingress?.[0]?.from ?? [], one?.spec.egress ?? []]);
  return [
    ...(closes ? ["its ports on 127.0.0.1 are closed to other networks and projects"] : []),
    ...(differences(a, b, "").length + differences(b, a, "").length > 0 ? ["networks changed"] : []),
  ];
}
