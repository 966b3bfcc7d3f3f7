import { fromBase64 } from "../base64.ts";
import { INGRESS_CLASS_ANNOTATION } from "../ingress/class.ts";
import type {
  CronJob,
  Deployment,
  EndpointSlice,
  Ingress,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  PodTemplate,
  Secret,
  Service,
} from "../kinds.ts";
import type { KubeObject, Resource } from "../resource.ts";
import { isIp } from "../validate/ip.ts";
import { dnsLabelProblems } from "../validate/names.ts";
import { byteWarnings, podWarnings, sourceWarnings } from "./pod.ts";

/** Warnings are sent in headers, which clients limit. */
const MAX_WARNINGS = 20;

type Warner = (object: never, old: KubeObject | undefined) => Iterable<string>;

const WARNERS: ReadonlyMap<string, Warner> = new Map<string, Warner>([
  ["/Pod", (pod: Pod, old) => (old ? [] : [...nameWarnings(pod, "the Pod's hostname"), ...podWarnings(pod, "")])],
  ["/PodTemplate", ({ template }: PodTemplate) => (template ? podWarnings(template, "template.") : [])],
  ["/ReplicationController", workloadWarnings],
  ["apps/Deployment", workloadWarnings],
  ["apps/ReplicaSet", workloadWarnings],
  ["apps/DaemonSet", workloadWarnings],
  ["apps/StatefulSet", workloadWarnings],
  ["batch/Job", workloadWarnings],
  ["batch/CronJob", cronJobWarnings],
  ["/Service", serviceWarnings],
  ["/Secret", secretWarnings],
  ["/PersistentVolume", volumeWarnings],
  ["/PersistentVolumeClaim", claimWarnings],
  ["/Endpoints", () => ["v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"]],
  ["/Node", ({ spec }: Node) => when(spec?.externalID, "spec.externalID: this field is deprecated, and is unused")],
  [
    "discovery.k8s.io/EndpointSlice",
    ({ addressType }: EndpointSlice) => when(addressType === "FQDN", "spec.addressType: FQDN endpoints are deprecated"),
  ],
  ["networking.k8s.io/Ingress", ingressWarnings],
]);

/** Returns Kubernetes' warnings about deprecated fields and likely mistakes in a valid object that is being written. */
export function warningsFor({ group, kind }: Resource, object: KubeObject, old?: KubeObject): string[] {
  const warnings: string[] = [];
  for (const warning of WARNERS.get(`${group}/${kind}`)?.(object as never, old) ?? []) {
    if (warnings.push(warning) === MAX_WARNINGS) break;
  }
  return warnings;
}

function when(condition: unknown, warning: string): string[] {
  return condition ? [warning] : [];
}

function nameWarnings({ metadata: { name } }: KubeObject, use = "Pod names and hostnames"): string[] {
  const advice = "which can result in surprising behavior; a DNS label is recommended";
  return when(dnsLabelProblems(name).length > 0, `metadata.name: this is used in ${use}, ${advice}`);
}

function* workloadWarnings(workload: Deployment, old: KubeObject | undefined): Generator<string> {
  if (old === undefined && workload.kind !== "DaemonSet") yield* nameWarnings(workload);
  if (workload.metadata.generation === old?.metadata.generation) return;
  yield* podWarnings(workload.spec.template, "spec.template.");
}

function* cronJobWarnings(cronJob: CronJob, old: KubeObject | undefined): Generator<string> {
  if (old === undefined) yield* nameWarnings(cronJob);
  if (cronJob.metadata.generation === old?.metadata.generation) return;
  yield* podWarnings(cronJob.spec.jobTemplate.spec.template, "spec.jobTemplate.spec.template.");
}

function* serviceWarnings({ spec }: Service): Generator<string> {
  const hasExternalIps = (spec.externalIPs ?? []).length > 0;
  if (spec.loadBalancerIP && !isIp(spec.loadBalancerIP)) yield "spec.loadBalancerIP: must be a valid IP address";
  if (spec.clusterIP === "None") {
    if (spec.loadBalancerIP) yield "spec.loadBalancerIP is ignored for headless services";
    if (hasExternalIps) yield "spec.externalIPs is ignored for headless services";
    if (spec.sessionAffinity !== "None") yield "spec.SessionAffinity is ignored for headless services";
  }
  if (spec.type === "ExternalName") {
    if (hasExternalIps) yield 'spec.externalIPs is ignored when spec.type is "ExternalName"';
  } else if (spec.externalName) yield 'spec.externalName is ignored when spec.type is not "ExternalName"';
}

function* secretWarnings({ type, data = {} }: Secret): Generator<string> {
  if (type !== "kubernetes.io/tls") return;
  for (const [key, input] of Object.entries({ "tls.crt": "certificate", "tls.key": "key" })) {
    if (new TextDecoder().decode(fromBase64(data[key] ?? "")).includes("-----BEGIN ")) continue;
    yield `tls: failed to find any PEM data in ${input} input`;
    return;
  }
}

function classWarnings({ metadata }: KubeObject): string[] {
  const key = "volume.beta.kubernetes.io/storage-class";
  const text = `metadata.annotations[${key}]: deprecated since v1.8; use "storageClassName" attribute instead`;
  return when(metadata.annotations?.[key] !== undefined, text);
}

function* volumeWarnings(volume: PersistentVolume): Generator<string> {
  yield* classWarnings(volume);
  if (volume.spec.persistentVolumeReclaimPolicy === "Recycle") {
    yield "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated; use dynamic provisioning";
  }
  yield* sourceWarnings(volume.spec, "spec");
}

function* claimWarnings(claim: PersistentVolumeClaim): Generator<string> {
  yield* classWarnings(claim);
  for (const part of ["requests", "limits"] as const) {
    yield* byteWarnings(claim.spec.resources?.[part], `spec.resources.${part}`);
  }
}

function ingressWarnings({ metadata, spec }: Ingress, old: KubeObject | undefined): string[] {
  const isLegacy = metadata.annotations?.[INGRESS_CLASS_ANNOTATION] !== undefined && !spec.ingressClassName;
  const text = `annotation "${INGRESS_CLASS_ANNOTATION}" is deprecated, please use 'spec.ingressClassName' instead`;
  return when(old === undefined && isLegacy, text);
}
