import {
  type Endpoint,
  type EndpointPort,
  type EndpointSlice,
  type OwnerReference,
  type Service,
  SERVICES,
} from "@trireme/api";
import { type Wait, withWait } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import { stableSuffix } from "../../shared/names.ts";
import { controllerReference } from "../../shared/ownership.ts";
import type { EndpointGroup } from "../service-pods.ts";

/** EndpointSlice label that names the owning Service. */
const SERVICE_NAME = "kubernetes.io/service-name";
const MANAGED_BY_LABEL = "endpointslice.kubernetes.io/managed-by";
/** The managed-by values that this controller owns. Slices are reused when a Service gains or loses its selector. */
const MANAGERS = new Set<string | undefined>([
  "endpointslice-controller.k8s.io",
  "endpointslicemirroring-controller.k8s.io",
]);
const HEADLESS = "service.kubernetes.io/headless";

/** Kubernetes' default. */
export const MAX_ENDPOINTS_PER_SLICE = 100;

export type EndpointSliceAction =
  | { readonly type: "create"; readonly slice: EndpointSlice }
  | { readonly type: "update"; readonly slice: EndpointSlice }
  | { readonly type: "delete"; readonly slice: EndpointSlice };

/** The owner of a Service's slices: the Service itself or, for mirrored slices, the Endpoints object. */
export interface SliceOwner {
  readonly service: Service;
  readonly managedBy: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly reference: OwnerReference;
}

export function serviceOwner(service: Service): SliceOwner {
  return {
    service,
    managedBy: "endpointslice-controller.k8s.io",
    labels: service.metadata.labels ?? {},
    reference: controllerReference(SERVICES, service),
  };
}

/** Desired endpoints and existing slices of a Service. */
export interface EndpointSliceObserved {
  readonly owner: SliceOwner;
  readonly groups: readonly EndpointGroup[];
  /** Existing slices. Slices managed by other controllers are ignored. */
  readonly slices: readonly EndpointSlice[];
  readonly wait?: Wait;
}

/**
 * Returns the writes that update the slices. Endpoints stay in their slice, so that a changed pod changes only one
 * slice. Names are derived from the Service's UID, so that a repeated creation fails instead of creating a duplicate.
 */
export function decideEndpointSlices(observed: EndpointSliceObserved): EndpointSliceAction[] {
  const { owner, groups, slices, wait = {} } = observed;
  const ours = slices.filter(
    (slice) =>
      MANAGERS.has(slice.metadata.labels?.[MANAGED_BY_LABEL]) && slice.metadata.deletionTimestamp === undefined,
  );
  const unused = new Set(ours);
  const updates: EndpointSlice[] = [];
  const missing: EndpointGroup[] = [];
  for (const group of groups) {
    const candidates = ours.filter((slice) => unused.has(slice) && samePorts(slice.ports, group.ports));
    const { kept, rest } = distribute(group, candidates);
    for (const { slice, endpoints } of kept) {
      unused.delete(slice);
      updates.push(withMetadataOf(slice, sliceFor(owner, slice.metadata.name, { ports: group.ports, endpoints })));
    }
    missing.push(...rest.map((endpoints) => ({ ports: group.ports, endpoints })));
  }
  // Reuse obsolete slices for new endpoints, so that endpoints are available at all times.
  const [...spare] = unused;
  for (const content of missing.splice(0, spare.length)) {
    const slice = spare.shift()!;
    updates.push(withMetadataOf(slice, sliceFor(owner, slice.metadata.name, content)));
  }
  const usedNames = new Set(slices.map((slice) => slice.metadata.name));
  const present = new Map(ours.map((slice) => [slice.metadata.name, slice]));
  return [
    ...missing.map((content) => ({
      type: "create" as const,
      slice: withWait(sliceFor(owner, unusedName(owner.service, usedNames), content), wait),
    })),
    ...updates
      .map((slice) => withWait(slice, wait))
      .filter((slice) => !sameContent(present.get(slice.metadata.name)!, slice))
      .map((slice) => ({ type: "update" as const, slice })),
    ...spare.map((slice) => ({ type: "delete" as const, slice })),
  ];
}

/**
 * Splits the writes into two batches, the slices with a ready endpoint first. Pods with different ports are in different
 * slices, and the Service must not be empty while its traffic changes between them.
 */
export function inWriteOrder(actions: readonly EndpointSliceAction[]): EndpointSliceAction[][] {
  const { first = [], last = [] } = Object.groupBy(actions, ({ slice, type }) =>
    type !== "delete" && slice.endpoints?.some(({ conditions }) => conditions?.ready) ? "first" : "last",
  );
  return [first, last];
}

/** Keeps existing endpoints in place, fills free capacity with new endpoints, and puts the rest into new slices. */
function distribute(
  group: EndpointGroup,
  candidates: readonly EndpointSlice[],
): { kept: { slice: EndpointSlice; endpoints: Endpoint[] }[]; rest: Endpoint[][] } {
  const [first] = candidates;
  if (group.endpoints.length === 0) {
    // Keep an empty placeholder slice for a Service without endpoints.
    return first === undefined ? { kept: [], rest: [[]] } : { kept: [{ slice: first, endpoints: [] }], rest: [] };
  }
  const unassigned = new Map(group.endpoints.map((endpoint) => [identity(endpoint), endpoint]));
  const kept = candidates.map((slice) => {
    const endpoints: Endpoint[] = [];
    for (const present of slice.endpoints ?? []) {
      const desired = unassigned.get(identity(present));
      if (desired === undefined) continue;
      unassigned.delete(identity(present));
      endpoints.push(desired);
    }
    return { slice, endpoints };
  });
  const left = [...unassigned.values()];
  // Fill the fullest slices first, so that emptier ones can be deleted.
  for (const { endpoints } of kept.toSorted((a, b) => b.endpoints.length - a.endpoints.length)) {
    endpoints.push(...left.splice(0, MAX_ENDPOINTS_PER_SLICE - endpoints.length));
  }
  const rest: Endpoint[][] = [];
  while (left.length > 0) rest.push(left.splice(0, MAX_ENDPOINTS_PER_SLICE));
  return { kept: kept.filter(({ endpoints }) => endpoints.length > 0), rest };
}

function sliceFor(
  { service, managedBy, labels, reference }: SliceOwner,
  name: string,
  { ports, endpoints }: EndpointGroup,
): EndpointSlice {
  const { namespace } = service.metadata;
  const headless = service.spec.clusterIP === "None" ? { [HEADLESS]: "" } : {};
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      name,
      generateName: `${service.metadata.name}-`,
      ...(namespace === undefined ? {} : { namespace }),
      labels: {
        ...labels,
        [SERVICE_NAME]: service.metadata.name,
        [MANAGED_BY_LABEL]: managedBy,
        ...headless,
      },
      ownerReferences: [reference],
    },
    addressType: "IPv4",
    ports: [...ports],
    endpoints: [...endpoints],
  };
}

function withMetadataOf(present: EndpointSlice, next: EndpointSlice): EndpointSlice {
  const { labels, ownerReferences } = next.metadata;
  return {
    ...next,
    metadata: {
      ...present.metadata,
      ...(labels === undefined ? {} : { labels }),
      ...(ownerReferences === undefined ? {} : { ownerReferences }),
    },
  };
}

function sameContent(a: EndpointSlice, b: EndpointSlice): boolean {
  return (
    canonical(a.metadata.labels) === canonical(b.metadata.labels) &&
    canonical(a.metadata.annotations ?? {}) === canonical(b.metadata.annotations ?? {}) &&
    canonical(a.metadata.ownerReferences) === canonical(b.metadata.ownerReferences) &&
    samePorts(a.ports, b.ports ?? []) &&
    canonical(a.endpoints ?? []) === canonical(b.endpoints ?? [])
  );
}

function samePorts(a: readonly EndpointPort[] | undefined, b: readonly EndpointPort[]): boolean {
  return canonical(a ?? []) === canonical(b);
}

/** Identifies an endpoint by its pod and address. */
function identity(endpoint: Endpoint): string {
  return `${endpoint.targetRef?.uid ?? endpoint.targetRef?.name ?? ""}|${endpoint.addresses.join(",")}`;
}

function unusedName(service: Service, usedNames: Set<string>): string {
  for (let attempt = 0; ; attempt++) {
    // Truncate to the name length limit. The suffix hashes the UID, so a recreated Service gets new names.
    const name = `${service.metadata.name.slice(0, 240)}-${stableSuffix(`${service.metadata.uid ?? ""}/${attempt}`)}`;
    if (!usedNames.has(name)) {
      usedNames.add(name);
      return name;
    }
  }
}
