import {
  type KubeObject,
  type Resource,
  Scale,
  decodeStrict,
  formatLabelSelector,
  notFound,
  valueAt,
} from "@trireme/api";
import { TriremeError, isNumeric } from "@trireme/base";
import type { Caller, NamedTarget, PatchOptions, WriteOptions } from "../request/request.ts";
import { mustNameManager } from "./field-managers.ts";
import { strategyFor } from "./kinds/strategies.ts";
import { patched } from "./patching.ts";
import type { Registry } from "./registry.ts";

interface Scalable extends KubeObject {
  spec?: { replicas?: number; selector?: Parameters<typeof formatLabelSelector>[0] };
  status?: { replicas?: number };
}

/** Returns the `scale` subresource. */
export function scaleOf(resource: Resource, object: KubeObject): Scale {
  const { spec, status, selector } = replicasIn(resource, object);
  const { name, namespace, uid, resourceVersion, creationTimestamp } = object.metadata;
  const metadata = { name: name!, namespace, uid, resourceVersion, creationTimestamp } as KubeObject["metadata"];
  return {
    kind: "Scale",
    apiVersion: "autoscaling/v1",
    metadata,
    spec: { replicas: spec },
    status: { replicas: status, selector },
  };
}

interface Replicas {
  readonly spec: number;
  readonly status: number;
  /** Formatted like the `labelSelector` query parameter. */
  readonly selector: string;
}

function replicasIn(resource: Resource, object: KubeObject): Replicas {
  const { custom } = resource;
  if (custom?.scale === undefined) {
    const { spec, status } = object as Scalable;
    const selector = formatLabelSelector(strategyFor(resource).scaleSelector?.(object) ?? spec?.selector);
    return { spec: spec?.replicas ?? 0, status: status?.replicas ?? 0, selector };
  }
  const { specReplicas, statusReplicas, selector } = custom.scale;
  const count = (path: readonly string[]): number => {
    const value = valueAt(object, path);
    // The fields of a Scale have 32 bits.
    return isNumeric(value) ? Math.min(Number(value), 2 ** 31 - 1) : 0;
  };
  const labels = selector === undefined ? undefined : valueAt(object, selector);
  return {
    spec: count(specReplicas),
    status: count(statusReplicas),
    selector: typeof labels === "string" ? labels : "",
  };
}

/** Sets the replicas of an object from a Scale. */
export async function replaceScale(
  registry: Registry,
  caller: Caller,
  target: NamedTarget,
  body: unknown,
  options: WriteOptions,
): Promise<Scale> {
  const decoded = decodeStrict(Scale, body, options.fieldValidation ?? "Ignore", options.repeated);
  const scale = decoded.object as Scale;
  const replicas = replicasOf(target.resource, scale);
  const { resourceVersion, uid } = scale.metadata;
  const metadata = { ...(resourceVersion ? { resourceVersion } : {}), ...(uid ? { uid } : {}) };
  const path = target.resource.custom?.scale?.specReplicas ?? ["spec", "replicas"];
  const change = path.reduceRight<unknown>((value, name) => ({ [name]: value }), replicas) as object;
  const patch = { ...change, metadata };
  const { object } = await registry.patch(caller, withoutSubresource(target), {
    scale: { operation: "Update", force: false },
    ...options,
    type: "merge",
    body: patch,
  });
  return scaleOf(target.resource, object);
}

/** Applies a patch to the Scale of `current` and writes the resulting replica count. */
export async function patchScale(
  registry: Registry,
  caller: Caller,
  target: NamedTarget,
  current: KubeObject | undefined,
  options: PatchOptions,
): Promise<Scale> {
  if (current === undefined) throw notFound(target.resource, target.name);
  if (options.type === "apply") mustNameManager(options);
  // A Scale has only one writable field, so an apply differs from a merge patch only in ownership.
  const type = options.type === "apply" ? "merge" : options.type;
  const view = scaleOf(target.resource, current);
  const { resourceVersion: _, ...metadata } = view.metadata;
  // Omit the resourceVersion, so that concurrent changes to other fields do not cause a conflict.
  const after = patched(Scale, { ...view, metadata }, type, options.body);
  const isApplied = options.type === "apply" && valueAt(options.body, ["spec", "replicas"]) !== undefined;
  const scale = { operation: isApplied ? "Apply" : "Update", force: options.force === true } as const;
  return replaceScale(registry, caller, target, after, { ...options, scale });
}

function replicasOf(resource: Resource, scale: Scale): number {
  const replicas = scale.spec?.replicas ?? 0;
  if (Number.isInteger(replicas) && replicas >= 0) return replicas;
  const message = `spec.replicas: Invalid value: ${replicas}: must be greater than or equal to 0`;
  throw new TriremeError("Invalid", `Scale.autoscaling "${scale.metadata.name}" is invalid: ${message}`, {
    details: {
      name: scale.metadata.name ?? "",
      group: "autoscaling",
      kind: resource.kind,
      causes: [{ reason: "FieldValueInvalid", message, field: "spec.replicas" }],
    },
  });
}

function withoutSubresource({ resource, namespace, name }: NamedTarget): NamedTarget {
  return { resource, namespace, name };
}
