import {
  type APIService,
  CONFIGMAPS,
  type CustomResourceDefinition,
  type CertificateSigningRequest,
  type KubeObject,
  type Lease,
  type Namespace,
  type Node,
  type Resource,
  SERVICEACCOUNTS,
  type Service,
  apiVersionOf,
  groupResource,
  invalidObject,
  type ValidatingAdmissionPolicy,
  withDefinitionStatus,
  withTypeChecking,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { TxnOp } from "@trireme/store-client";
import { electionOfLease } from "./fence.ts";
import { mayUseFence } from "../request/policy.ts";
import type { User } from "../request/user.ts";
import { encodeObject } from "../storage/codec.ts";
import { fenceKey, keyOfObject } from "../storage/keys.ts";
import { type AllocationRanges, type Effects, allocateNode, allocateService } from "./allocation.ts";
import { withAvailability } from "./api-services.ts";
import { stampRequest } from "./certificate-requests.ts";
import { rfc3339, stampNew } from "./metadata.ts";
import { hostPortErrors } from "./host-ports.ts";
import type { Location, Observed } from "./object-store.ts";
import { addressOps } from "./service-addresses.ts";

/** Name of the ConfigMap that publishes the cluster CA in every namespace. */
export const ROOT_CA_CONFIGMAP = "kube-root-ca.crt";

/**
 * Returns the side effects of a write: allocations, fences, default objects of a namespace. Pure except for new uids.
 */
export function effectsOf(
  at: Location,
  next: KubeObject | undefined,
  current: KubeObject | undefined,
  observed: Observed,
  context: {
    readonly user: User;
    readonly ranges: AllocationRanges;
    readonly nowMs: number;
    readonly rootCa?: string | undefined;
  },
): Effects {
  const { ranges } = context;
  const unchanged = { next, preconditions: [], also: [] };
  switch (groupResource(at.resource)) {
    case "services":
      return serviceEffects(
        at.resource,
        next as Service | undefined,
        current as Service | undefined,
        ranges,
        observed,
        context.nowMs,
      );
    case "nodes":
      return allocateNode(next as Node | undefined, current as Node | undefined, ranges, observed);
    case "leases.coordination.k8s.io":
      return fenceEffects(at, next as Lease | undefined, current as Lease | undefined, context.user);
    case "namespaces":
      if (next === undefined || current !== undefined) return unchanged;
      return newNamespace(next as Namespace, context.nowMs, context.rootCa);
    case "customresourcedefinitions.apiextensions.k8s.io":
      if (next === undefined) return unchanged;
      return { ...unchanged, next: establish(next as CustomResourceDefinition, ranges, context.nowMs) };
    case "apiservices.apiregistration.k8s.io":
      if (next === undefined || (current !== undefined && (current as APIService).spec.service === undefined)) {
        return unchanged;
      }
      return { ...unchanged, next: withAvailability(next as APIService, rfc3339(context.nowMs)) };
    case "validatingadmissionpolicies.admissionregistration.k8s.io":
      if (next === undefined) return unchanged;
      return { ...unchanged, next: withTypeChecking(next as ValidatingAdmissionPolicy, ranges.customResources()) };
    case "certificatesigningrequests.certificates.k8s.io": {
      if (next === undefined) return unchanged;
      const [request, before] = [next, current] as [CertificateSigningRequest, CertificateSigningRequest | undefined];
      return { ...unchanged, next: stampRequest(request, before, context.user, rfc3339(context.nowMs)) };
    }
    default: {
      const errors = next === undefined ? [] : hostPortErrors(at.resource, next, current, ranges);
      if (errors.length > 0) throw invalidObject(at.resource, at.name, errors);
      return unchanged;
    }
  }
}

/** Sets a CRD's accepted names and conditions, so that its resource is served as soon as it is written. */
function establish(definition: CustomResourceDefinition, ranges: AllocationRanges, nowMs: number): KubeObject {
  return withDefinitionStatus(definition, ranges.definitions(), rfc3339(nowMs)) as KubeObject;
}

function serviceEffects(
  resource: Resource,
  next: Service | undefined,
  current: Service | undefined,
  ranges: AllocationRanges,
  observed: Observed,
  nowMs: number,
): Effects {
  const effects = allocateService(resource, next, current, ranges, observed);
  return { ...effects, also: [...effects.also, ...addressOps(effects.next, current, nowMs)] };
}

/**
 * When an election Lease changes holder, writes the fence key in the same transaction. The Lease's resourceVersion
 * becomes the new fencing token, so all later writes by the previous holder fail.
 */
function fenceEffects(at: Location, next: Lease | undefined, current: Lease | undefined, user: User): Effects {
  const election = electionOfLease(at.namespace, at.name);
  if (election === undefined) return { next, preconditions: [], also: [] };
  if (!mayUseFence(user, election) && !user.groups.includes("system:masters")) {
    throw new TriremeError("Forbidden", `User "${user.name}" is not a candidate in the election "${election}"`);
  }
  const key = fenceKey(election);
  if (next === undefined) return { next, preconditions: [], also: [{ deleteRange: { key } }] };
  const holder = next.spec?.holderIdentity ?? "";
  if (current !== undefined && termOf(next) === termOf(current)) return { next, preconditions: [], also: [] };
  return { next, preconditions: [], also: [{ put: { key, value: Buffer.from(holder) } }] };
}

/** Identifies a leadership term. Includes acquireTime, so that a restarted holder starts a new term. */
function termOf(lease: Lease): string {
  return `${lease.spec?.holderIdentity ?? ""} ${lease.spec?.acquireTime ?? ""}`;
}

/** Creates the default ServiceAccount and root CA ConfigMap atomically with the namespace, so pods need not wait. */
function newNamespace(namespace: Namespace, nowMs: number, rootCa: string | undefined): Effects {
  const name = namespace.metadata.name!;
  const create = (resource: Resource, object: string, content: object = {}): TxnOp => {
    const { kind } = resource;
    const metadata = { name: object, namespace: name };
    const stamped = stampNew(resource, { apiVersion: apiVersionOf(resource), kind, metadata, ...content }, nowMs);
    return { put: { key: keyOfObject(resource, name, object), value: encodeObject(stamped) } };
  };
  const account = create(SERVICEACCOUNTS as Resource, "default");
  const also =
    rootCa === undefined
      ? [account]
      : [account, create(CONFIGMAPS as Resource, ROOT_CA_CONFIGMAP, { data: { "ca.crt": rootCa } })];
  return { next: namespace, preconditions: [], also };
}
