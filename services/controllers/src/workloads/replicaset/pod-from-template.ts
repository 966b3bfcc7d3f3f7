import { type ObjectMeta, type OwnerReference, type Pod, type PodTemplateSpec } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { SUFFIX_LENGTH, randomSuffix } from "../../shared/names.ts";

// The pod name is also its hostname, so it must fit in a DNS label.
const MAX_BASE_LENGTH = 63 - SUFFIX_LENGTH;

/**
 * Builds a pod from a template. The name is generated client-side, so that the pod can be looked up if the create
 * response is lost.
 */
export function podFromTemplate(
  owner: { readonly name: string; readonly namespace: string; readonly reference: OwnerReference },
  template: PodTemplateSpec,
  prng: Prng,
): Pod {
  const base = `${owner.name}-`.slice(0, MAX_BASE_LENGTH);
  const metadata: ObjectMeta = {
    name: base + randomSuffix(prng),
    generateName: base,
    namespace: owner.namespace,
    ownerReferences: [owner.reference],
  };
  if (template.metadata?.labels !== undefined) metadata.labels = template.metadata.labels;
  if (template.metadata?.annotations !== undefined) metadata.annotations = template.metadata.annotations;
  if (template.metadata?.finalizers !== undefined) metadata.finalizers = template.metadata.finalizers;
  return { apiVersion: "v1", kind: "Pod", metadata, spec: template.spec };
}
