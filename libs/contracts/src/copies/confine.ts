/** The form that objects have in a copy. Admission enforces it, and clients use it to show true plans. Pure. */
import {
  ADMITS_PUBLISHED,
  type CronJob,
  type Ingress,
  type KubeObject,
  type NetworkPolicy,
  OWN_KEYS,
  type OwnKey,
  type PersistentVolumeClaim,
  type PodLike,
  type Service,
  describeViolations,
  podSecurityViolations,
} from "@trireme/api";
import { type CopyMark, ISOLATION_POLICY } from "../compose/copy-mark.ts";
import { SOURCE_RANGES } from "../compose/published-ports.ts";
import { TLS_ACME } from "../ingress/class.ts";
import { FALLBACK_LOCAL_PATH_CLASS, LOCAL_PATH_CLASS } from "../volumes/local-path.ts";

const OWN_VOLUMES = [
  "name",
  "configMap",
  "downwardAPI",
  "emptyDir",
  "ephemeral",
  "image",
  "persistentVolumeClaim",
  "projected",
  "secret",
];

/** Returns why a pod could leave the isolation of a copy, or undefined if it cannot. */
export function copyPodProblem(pod: PodLike): string | undefined {
  const violations = podSecurityViolations({ level: "baseline", version: "latest" }, pod);
  if (violations.length > 0) return `a copy has no access to its node: ${describeViolations(violations)}`;
  const shared = pod.spec.volumes?.find((volume) => Object.keys(volume).some((key) => !OWN_VOLUMES.includes(key)));
  return shared && `a copy shares no storage, as volume "${shared.name}" would`;
}

/** Returns the name of the volume through which a copy reads a read-only folder of its project. */
export const sharedFolderName = ({ uid }: CopyMark, claim: string): string => `copy-${uid}.${claim}`;

/** Returns an object without what would reach out of a copy. `old` is its stored form. Idempotent. */
export function confined(mark: CopyMark, kind: string | undefined, object: KubeObject, old?: KubeObject): KubeObject {
  const next = structuredClone(object);
  const { spec } = next as { spec?: object };
  if (spec === undefined) return object;
  dropKeys(next, kind, "drops");
  if (kind === "Service") confineService(mark, next as Service, old as Service | undefined);
  else if (kind === "Ingress") confineIngress(mark, next as Ingress);
  else if (kind === "PersistentVolumeClaim")
    confineClaim(mark, next as PersistentVolumeClaim, old as PersistentVolumeClaim | undefined);
  else if (kind === "CronJob" && !mark.allow.includes("schedules")) (next as CronJob).spec.suspend = true;
  else if (kind === "NetworkPolicy" && next.metadata.name !== ISOLATION_POLICY)
    confinePolicy(mark, next as NetworkPolicy);
  return next;
}

/** Removes the annotations and labels for which the table has this kind and rule. */
function dropKeys({ metadata }: KubeObject, kind: string | undefined, rule: OwnKey["clone"]): void {
  for (const { clone, field, key, kinds } of OWN_KEYS) {
    if (clone !== rule || !kinds.some((one) => one === kind)) continue;
    for (const name of Object.keys(metadata[field] ?? {}))
      if (key.endsWith("/") ? name.startsWith(key) : name === key) delete metadata[field]![name];
  }
}

/** Whether a Service publishes its ports on all addresses, and to all clients. */
export function isPublicService({ metadata, spec }: Service): boolean {
  const hasRanges = Boolean(spec.loadBalancerSourceRanges?.length || metadata.annotations?.[SOURCE_RANGES]?.trim());
  return ["LoadBalancer", "NodePort"].includes(spec.type ?? "") && !hasRanges && !spec.loadBalancerClass;
}

/** A port on all addresses becomes an allocated node port. One with fewer clients is not published. */
function confineService({ verify }: CopyMark, service: Service, old: Service | undefined): void {
  const { spec } = service;
  const isPublished = isPublicService(service) && !verify;
  if (!isPublished) dropKeys(service, "Service", "keeps if published");
  if (spec.type === "ExternalName") return;
  spec.type = isPublished ? "NodePort" : "ClusterIP";
  for (const key of Object.keys(spec) as (keyof typeof spec)[])
    if (/^(?:externalIPs|healthCheckNodePort)$|loadBalancer/i.test(key)) delete spec[key];
  if (!isPublished) delete spec.externalTrafficPolicy;
  for (const port of spec.ports ?? []) {
    const { nodePort } = old?.spec.ports?.find(({ name }) => name === port.name) ?? {};
    if (isPublished && nodePort) port.nodePort = nodePort;
    else delete port.nodePort;
  }
}

/** Policies add up, so any rule besides those of the isolation could open the copy. */
function confinePolicy({ allow, verify }: CopyMark, { metadata, spec }: NetworkPolicy): void {
  if (!allow.includes("egress")) delete spec.egress;
  if (!verify) return;
  delete spec.ingress;
  delete metadata.annotations?.[ADMITS_PUBLISHED];
}

/** `blog.example.com` becomes `NAME.blog.example.com`, and a rule for all hosts one for `NAME.localhost`. */
export function hostInCopy({ name }: CopyMark, host: string | undefined): string {
  return (host || "localhost").replace(new RegExp(String.raw`^(\*\.)?(?:${name}\.)?`), `$1${name}.`);
}

function confineIngress(mark: CopyMark, ingress: Ingress): void {
  const { rules = [], tls = [] } = ingress.spec!;
  for (const rule of rules) rule.host = hostInCopy(mark, rule.host);
  for (const one of tls) one.hosts &&= one.hosts.map((host) => hostInCopy(mark, host));
  delete ingress.spec!.defaultBackend;
  // An issuer counts these orders against the limits of the project's own domain.
  if (!mark.allow.includes("certificates")) for (const key of TLS_ACME) delete ingress.metadata.annotations?.[key];
}

/** A claim gets a new folder of a node, unless it is that of a shared read-only folder. */
function confineClaim(mark: CopyMark, claim: PersistentVolumeClaim, old: PersistentVolumeClaim | undefined): void {
  const { metadata, spec } = claim;
  if (old?.spec.volumeName) spec.volumeName = old.spec.volumeName;
  const isShared = spec.volumeName === sharedFolderName(mark, metadata.name);
  // The update that binds a claim names its volume. A volume of anyone else cannot be bound to a copy.
  if (old === undefined && !isShared) delete spec.volumeName;
  const isFallback = old?.spec.storageClassName === FALLBACK_LOCAL_PATH_CLASS;
  spec.storageClassName = isShared ? "" : isFallback ? FALLBACK_LOCAL_PATH_CLASS : LOCAL_PATH_CLASS;
  spec.accessModes = ["ReadWriteOnce"];
  for (const key of ["dataSource", "dataSourceRef", "selector", "volumeAttributesClassName"] as const) delete spec[key];
  if (!isShared) dropKeys(claim, "PersistentVolumeClaim", "keeps if shared");
}
