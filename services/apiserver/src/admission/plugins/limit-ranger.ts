import {
  type Amounts,
  type Container,
  LIMITRANGES,
  type LimitRange,
  type LimitRangeItem,
  type PersistentVolumeClaim,
  type Pod,
  type Quantity,
  type Resource,
  parseAmounts,
  podAmounts,
} from "@trireme/api";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore, isCreateOf } from "../plugin.ts";

const ANNOTATION = "kubernetes.io/limit-ranger";

const isPodCreate = isCreateOf("pods");
const setsResources: AdmissionPlugin["appliesTo"] = (request) =>
  isPodCreate(request) || request.subresource === "resize";

/** Enforces the namespace's LimitRanges and applies their default container requests and limits. */
export const limitRanger: AdmissionPlugin = {
  name: "LimitRanger",
  appliesTo: (request) => setsResources(request) || isCore(request.resource, "persistentvolumeclaims"),
  mutate(request) {
    if (!setsResources(request)) return request.object;
    return limitRangesOf(request).reduce(withDefaults, request.object as Pod);
  },
  validate(request) {
    const { resource, subresource, object } = request;
    if (subresource !== undefined && subresource !== "resize") return [];
    // A claim that is older than the limit could otherwise never lose its finalizer.
    if (subresource === undefined && request.old?.metadata.deletionTimestamp !== undefined) return [];
    const isPod = resource.resource === "pods";
    for (const { spec } of limitRangesOf(request)) {
      const errors = (spec.limits ?? []).flatMap((item) =>
        isPod ? podErrors(item, object as Pod) : claimErrors(item, object as PersistentVolumeClaim),
      );
      if (errors.length === 0) continue;
      const reasons = [...new Set(errors)];
      throw forbidden(resource, object.metadata.name, reasons.length === 1 ? reasons[0]! : `[${reasons.join(", ")}]`);
    }
    return [];
  },
};

function limitRangesOf({ object, cluster }: AdmissionRequest): LimitRange[] {
  const { namespace } = object.metadata;
  // Get each LimitRange by name, so that its revision becomes a precondition of the transaction.
  return [...cluster.list(LIMITRANGES as Resource, namespace)].flatMap(({ metadata }) => {
    const found = cluster.get(LIMITRANGES as Resource, namespace, metadata.name) as LimitRange | undefined;
    return found === undefined ? [] : [found];
  });
}

/** Adds missing requests and limits, and records them in an annotation. */
function withDefaults(pod: Pod, { spec }: LimitRange): Pod {
  const items = (spec?.limits ?? []).filter((item) => item.type === "Container");
  const requests: Record<string, string> = Object.assign({}, ...items.map((item) => item.defaultRequest));
  const limits: Record<string, string> = Object.assign({}, ...items.map((item) => item.default));
  const changes: string[] = [];
  const withAmounts = (container: Container, kind: string): Container => {
    const { resources = {}, name } = container;
    const missing = (defaults: object, present: object = {}): string[] =>
      Object.keys(defaults)
        .filter((key) => !Object.hasOwn(present, key))
        .toSorted();
    const newRequests = missing(requests, resources.requests);
    const newLimits = missing(limits, resources.limits);
    if (newRequests.length > 0) changes.push(`${newRequests.join(", ")} request for ${kind} ${name}`);
    if (newLimits.length > 0) changes.push(`${newLimits.join(", ")} limit for ${kind} ${name}`);
    if (newRequests.length + newLimits.length === 0) return container;
    const completed = {
      ...resources,
      ...(newRequests.length > 0 && { requests: { ...requests, ...resources.requests } }),
      ...(newLimits.length > 0 && { limits: { ...limits, ...resources.limits } }),
    };
    return { ...container, resources: completed };
  };
  const containers = pod.spec.containers.map((one) => withAmounts(one, "container"));
  const initContainers = pod.spec.initContainers?.map((one) => withAmounts(one, "init container"));
  if (changes.length === 0) return pod;
  const { metadata } = pod;
  const annotations = { ...metadata.annotations, [ANNOTATION]: `LimitRanger plugin set: ${changes.join("; ")}` };
  return {
    ...pod,
    metadata: { ...metadata, annotations },
    spec: { ...pod.spec, containers, ...(initContainers !== undefined && { initContainers }) },
  };
}

function podErrors(item: LimitRangeItem, pod: Pod): string[] {
  if (item.type === "Pod") return errorsOf(item, podAmounts(pod, "requests"), podAmounts(pod, "limits"));
  if (item.type !== "Container") return [];
  return [...pod.spec.containers, ...(pod.spec.initContainers ?? [])].flatMap(({ resources }) =>
    errorsOf(item, parseAmounts(resources?.requests), parseAmounts(resources?.limits)),
  );
}

function claimErrors(item: LimitRangeItem, { spec }: PersistentVolumeClaim): string[] {
  if (item.type !== "PersistentVolumeClaim") return [];
  const requests = parseAmounts(spec?.resources?.requests);
  const errors: string[] = [];
  for (const [name, min] of parseAmounts(item.min)) errors.push(...minimumErrors(item.type, name, min, requests));
  for (const [name, max] of parseAmounts(item.max)) {
    const request = requests.get(name);
    const limit = `maximum ${name} usage per ${item.type} is ${max}`;
    if (request === undefined) errors.push(`${limit}.  No request is specified`);
    else if (request.cmp(max) > 0) errors.push(`${limit}, but request is ${request}`);
  }
  return errors;
}

function errorsOf(item: LimitRangeItem, requests: Amounts, limits: Amounts): string[] {
  const { type } = item;
  const errors: string[] = [];
  for (const [name, min] of parseAmounts(item.min)) errors.push(...minimumErrors(type, name, min, requests, limits));
  for (const [name, max] of parseAmounts(item.max)) {
    const request = requests.get(name);
    const limit = limits.get(name);
    const rule = `maximum ${name} usage per ${type} is ${max}`;
    if (limit === undefined) errors.push(`${rule}.  No limit is specified`);
    else if (limit.cmp(max) > 0) errors.push(`${rule}, but limit is ${limit}`);
    else if (request !== undefined && request.cmp(max) > 0) errors.push(`${rule}, but request is ${request}`);
  }
  for (const [name, ratio] of parseAmounts(item.maxLimitRequestRatio)) {
    const error = ratioError(ratio, requests.get(name), limits.get(name));
    if (error !== undefined) errors.push(`${name} max limit to request ratio per ${type} is ${ratio}, but ${error}`);
  }
  return errors;
}

function minimumErrors(type: string, name: string, min: Quantity, requests: Amounts, limits?: Amounts): string[] {
  const request = requests.get(name);
  const limit = limits?.get(name);
  const rule = `minimum ${name} usage per ${type} is ${min}`;
  if (request === undefined) return [`${rule}.  No request is specified`];
  if (request.cmp(min) < 0) return [`${rule}, but request is ${request}`];
  return limit !== undefined && limit.cmp(min) < 0 ? [`${rule}, but limit is ${limit}`] : [];
}

function ratioError(ratio: Quantity, request: Quantity | undefined, limit: Quantity | undefined): string | undefined {
  if (request === undefined || request.isZero) return "no request is specified or request is 0";
  if (limit === undefined || limit.isZero) return "no limit is specified or limit is 0";
  const provided = Number(limit.nanos) / Number(request.nanos);
  return provided > Number(ratio.nanos) / 1e9 ? `provided ratio is ${provided.toFixed(6)}` : undefined;
}
