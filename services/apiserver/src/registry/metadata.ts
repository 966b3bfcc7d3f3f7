import { randomBytes, randomUUID } from "node:crypto";
import { TriremeError } from "@trireme/base";
import {
  type CertificateSigningRequest,
  type KubeObject,
  type Namespace,
  type Pod,
  type Resource,
  apiVersionOf,
  conflict,
  groupResource,
} from "@trireme/api";
import { withRequestScope } from "./certificate-requests.ts";
import { deepEqual } from "./equality.ts";

/** Alphabet for generated names, as in Kubernetes. It has no vowels, to avoid spelling words. */
const SUFFIX_LETTERS = "bcdfghjklmnpqrstvwxz2456789";
const SUFFIX_LENGTH = 5;

/** Kubernetes' limit for `generateName`. */
const MAX_GENERATED_PREFIX = 63 - SUFFIX_LENGTH;

/** Formats a time as RFC 3339 with second precision. */
export function rfc3339(nowMs: number): string {
  return `${new Date(nowMs).toISOString().slice(0, 19)}Z`;
}

export function generateName(prefix: string): string {
  return prefix.slice(0, MAX_GENERATED_PREFIX) + nameSuffix();
}

/** Returns a 5-character suffix for a generated name, derived from `random`. */
export function nameSuffix(random: Uint8Array = randomBytes(SUFFIX_LENGTH)): string {
  let suffix = "";
  for (const byte of random.subarray(0, SUFFIX_LENGTH)) suffix += SUFFIX_LETTERS[byte % SUFFIX_LETTERS.length];
  return suffix;
}

const RESOURCES_WITH_GENERATION: ReadonlySet<string> = new Set([
  "pods",
  "podtemplates",
  "deployments.apps",
  "replicasets.apps",
  "daemonsets.apps",
  "statefulsets.apps",
  "jobs.batch",
  "cronjobs.batch",
  "poddisruptionbudgets.policy",
  "endpointslices.discovery.k8s.io",
  "customresourcedefinitions.apiextensions.k8s.io",
  "replicationcontrollers",
  "ingresses.networking.k8s.io",
  "ingressclasses.networking.k8s.io",
  "networkpolicies.networking.k8s.io",
  "deviceclasses.resource.k8s.io",
  "resourceslices.resource.k8s.io",
  "flowschemas.flowcontrol.apiserver.k8s.io",
  "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
  "validatingwebhookconfigurations.admissionregistration.k8s.io",
  "mutatingwebhookconfigurations.admissionregistration.k8s.io",
  "validatingadmissionpolicies.admissionregistration.k8s.io",
  "validatingadmissionpolicybindings.admissionregistration.k8s.io",
]);

/** Resources whose status updates ignore metadata changes, as in Kubernetes. */
const STATUS_WITHOUT_METADATA: ReadonlySet<string> = new Set([
  "apiservices.apiregistration.k8s.io",
  "customresourcedefinitions.apiextensions.k8s.io",
  "flowschemas.flowcontrol.apiserver.k8s.io",
  "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
  "validatingadmissionpolicies.admissionregistration.k8s.io",
  "servicecidrs.networking.k8s.io",
  "volumeattachments.storage.k8s.io",
]);

/** Whether `metadata.generation` is set and incremented when the spec changes. */
function countsGenerations(resource: Resource): boolean {
  return resource.custom !== undefined || RESOURCES_WITH_GENERATION.has(groupResource(resource));
}

export function hasStatus(resource: Resource): boolean {
  return resource.subresources.some((one) => one.name === "status");
}

/** Checks a body's type, namespace and name against the request path, and fills in any that are missing. */
export function adoptPath<T extends KubeObject>(
  resource: Pick<Resource, "group" | "version" | "kind" | "namespaced">,
  object: T,
  namespace: string | undefined,
  name?: string,
): T {
  const apiVersion = apiVersionOf(resource);
  if ((object.kind ?? resource.kind) !== resource.kind || (object.apiVersion ?? apiVersion) !== apiVersion) {
    throw new TriremeError(
      "BadRequest",
      `the object provided is of type ${object.apiVersion}, Kind=${object.kind}, but this path expects ${apiVersion}, Kind=${resource.kind}`,
    );
  }
  const { namespace: given = "", ...metadata } = (object.metadata as T["metadata"] | undefined) ?? {};
  if (resource.namespaced && given !== "" && given !== namespace) {
    throw new TriremeError(
      "BadRequest",
      `the namespace of the provided object does not match the namespace sent on the request: "${given}" is not "${namespace}"`,
    );
  }
  const own = (metadata as { name?: string }).name ?? "";
  if (name !== undefined && own !== "" && own !== name) {
    throw new TriremeError(
      "BadRequest",
      `the name of the object (${own}) does not match the name on the URL (${name})`,
    );
  }
  const placed = resource.namespaced ? { ...metadata, namespace: namespace! } : metadata;
  return {
    ...object,
    apiVersion,
    kind: resource.kind,
    metadata: { ...placed, name: name ?? own },
  };
}

/** Sets uid, creation time and generation. */
export function stampNew<T extends KubeObject>(
  resource: Resource,
  object: T,
  nowMs: number,
  uid: string = randomUUID(),
): T {
  const {
    resourceVersion,
    selfLink: _s,
    generation: _g,
    deletionTimestamp: _d,
    deletionGracePeriodSeconds: _p,
    ...metadata
  } = object.metadata;
  const generation = countsGenerations(resource) ? { generation: 1 } : {};
  return {
    ...object,
    metadata: {
      ...metadata,
      ...(resourceVersion && { resourceVersion }),
      uid,
      ...generation,
      creationTimestamp: rfc3339(nowMs),
    },
  };
}

/**
 * Preserves server-managed fields, and bumps the generation on a spec change. Throws Conflict if a precondition fails.
 */
export function stampUpdate<T extends KubeObject>(
  resource: Resource,
  incoming: T,
  current: KubeObject,
  subresource?: string,
): T {
  const name = current.metadata.name!;
  const { metadata } = incoming;
  if ((metadata.uid ?? "") !== "" && metadata.uid !== current.metadata.uid) {
    throw conflict(
      resource,
      name,
      `Precondition failed: UID in precondition: ${metadata.uid}, UID in object meta: ${current.metadata.uid}`,
    );
  }
  if ((metadata.resourceVersion ?? "") !== "" && metadata.resourceVersion !== current.metadata.resourceVersion) {
    throw conflict(resource, name);
  }
  const next = withScope(resource, incoming, current, subresource);
  const { generateName: _n, selfLink: _s, ...kept } = next.metadata;
  const fixed = pickDefined(current.metadata, [
    "generateName",
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generation",
  ]);
  for (const key of ["deletionTimestamp", "deletionGracePeriodSeconds", "generation"] as const) delete kept[key];
  const result = {
    ...next,
    metadata: { ...kept, ...fixed, resourceVersion: current.metadata.resourceVersion },
  } as T;
  const counts = countsGenerations(resource) && !deepEqual(specOf(resource, result), specOf(resource, current));
  if (counts) result.metadata.generation = (current.metadata.generation ?? 0) + 1;
  return result;
}

/** Returns the fields whose changes bump the generation: all except metadata and, if it is a subresource, status. */
function specOf(resource: Resource, object: KubeObject): unknown {
  const { metadata: _m, status, apiVersion: _a, kind: _k, ...rest } = object as KubeObject & { status?: unknown };
  return hasStatus(resource) ? rest : { ...rest, status };
}

/** Updates of the `status` subresource change only the status and metadata; all other updates preserve the status. */
export function withScope<T extends KubeObject>(
  resource: Resource,
  incoming: T,
  current: KubeObject,
  subresource: string | undefined,
): T {
  if (groupResource(resource) === "certificatesigningrequests.certificates.k8s.io") {
    const [next, before] = [incoming, current] as unknown as CertificateSigningRequest[];
    return withRequestScope(next!, before!, subresource) as unknown as T;
  }
  if (subresource === "status") {
    const { status = resource.custom === undefined ? {} : undefined } = incoming as { status?: unknown };
    const { status: _, ...rest } = current as { status?: unknown };
    const metadata = statusMetadata(resource, incoming.metadata, current.metadata);
    return { ...rest, metadata, ...(status === undefined ? {} : { status }) } as unknown as T;
  }
  if (groupResource(resource) === "namespaces") return withNamespaceScope(incoming, current, subresource) as T;
  if (!hasStatus(resource)) return incoming;
  const isPod = groupResource(resource) === "pods";
  const scoped: KubeObject = isPod ? withPodScope(incoming as unknown as Pod, current as Pod, subresource) : incoming;
  const { status: _, ...rest } = scoped as T & { status?: unknown };
  const { status } = current as { status?: unknown };
  return (status === undefined ? rest : { ...rest, status }) as T;
}

/** Returns the metadata to store for a status update, resetting the same fields as Kubernetes. */
function statusMetadata(resource: Resource, incoming: Metadata, current: Metadata): Metadata {
  const name = groupResource(resource);
  if (resource.custom !== undefined || STATUS_WITHOUT_METADATA.has(name)) {
    const { managedFields } = incoming;
    return managedFields === undefined ? { ...current } : { ...current, managedFields };
  }
  const key = name === "pods" ? "ownerReferences" : name === "deployments.apps" ? "labels" : undefined;
  if (key === undefined) return incoming;
  const { [key]: _, ...rest } = incoming;
  return { ...rest, ...pickDefined(current, [key]) } as Metadata;
}

type Metadata = KubeObject["metadata"];

/** Ephemeral containers and resources change only through their subresources, which preserve the rest of the pod. */
function withPodScope(incoming: Pod, current: Pod, subresource: string | undefined): Pod {
  const changed = subresource === "resize" ? resized(current, incoming) : incoming;
  const [base, source] = subresource === "ephemeralcontainers" ? [current, incoming] : [changed, current];
  const { ephemeralContainers: _, ...spec } = base.spec;
  const kept = source.spec.ephemeralContainers;
  const { managedFields } = incoming.metadata;
  const metadata = managedFields === undefined ? base.metadata : { ...base.metadata, managedFields };
  return { ...base, metadata, spec: { ...spec, ...(kept === undefined ? {} : { ephemeralContainers: kept }) } };
}

/** Takes the containers' resources and resize policies from `incoming`. Validation rejects other container names. */
function resized(current: Pod, incoming: Pod): Pod {
  const spec = { ...current.spec };
  for (const list of ["containers", "initContainers"] as const) {
    if (spec[list] === undefined && incoming.spec[list] === undefined) continue;
    spec[list] = (incoming.spec[list] ?? []).map((container) => {
      const before = current.spec[list]?.find(({ name }) => name === container.name);
      const { resources: _r, resizePolicy: _p, ...rest } = before ?? container;
      return { ...rest, ...pickDefined(container, ["resources", "resizePolicy"]) };
    });
  }
  return { ...current, spec };
}

/** Only the `finalize` subresource changes `spec.finalizers`, so that a namespace is emptied before it is removed. */
function withNamespaceScope(incoming: Namespace, current: Namespace, subresource: string | undefined): Namespace {
  const base = subresource === "finalize" ? current : incoming;
  const finalizers = (subresource === "finalize" ? incoming : current).spec?.finalizers;
  const spec = finalizers === undefined ? {} : { finalizers };
  const { status: _, ...rest } = base;
  return { ...rest, spec, ...(current.status === undefined ? {} : { status: current.status }) };
}

function pickDefined<T extends object, K extends keyof T>(from: T, keys: readonly K[]): Partial<T> {
  return Object.fromEntries(
    keys.filter((key) => from[key] !== undefined).map((key) => [key, from[key]]),
  ) as unknown as Partial<T>;
}
