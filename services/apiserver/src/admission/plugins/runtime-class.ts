import { type Pod, RUNTIMECLASSES, type Resource, type RuntimeClass, type Toleration } from "@trireme/api";
import { deepEqual } from "../../registry/equality.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCreateOf } from "../plugin.ts";

/** Applies the overhead, node selector and tolerations of a pod's RuntimeClass to the pod. */
export const runtimeClass: AdmissionPlugin = {
  name: "RuntimeClass",
  appliesTo: isCreateOf("pods"),
  reads: ({ object }) => {
    const name = (object as Partial<Pod>).spec?.runtimeClassName ?? "";
    return name === "" ? [] : [{ resource: RUNTIMECLASSES as Resource, namespace: undefined, name }];
  },
  mutate({ resource, object, cluster }) {
    const pod = object as Pod;
    const rejected = (reason: string): Error => forbidden(resource, pod.metadata.name, reason);
    const { runtimeClassName = "", overhead = {} } = pod.spec;
    const found =
      runtimeClassName === "" ? undefined : cluster.get(RUNTIMECLASSES as Resource, undefined, runtimeClassName);
    if (found === undefined && runtimeClassName !== "") {
      throw rejected(`pod rejected: RuntimeClass "${runtimeClassName}" not found`);
    }
    const { overhead: own, scheduling } = (found ?? {}) as Partial<RuntimeClass>;
    const hasOverhead = Object.keys(overhead).length > 0;
    if (own === undefined && hasOverhead) {
      throw rejected("pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead");
    }
    if (own !== undefined && hasOverhead && !deepEqual(overhead, own.podFixed ?? {})) {
      throw rejected("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead");
    }
    const spec = { ...pod.spec, ...(own?.podFixed === undefined ? {} : { overhead: own.podFixed }) };
    if (scheduling === undefined) return { ...pod, spec };
    const { nodeSelector = {}, tolerations = [] } = scheduling;
    for (const [key, value] of Object.entries(nodeSelector)) {
      const given = new Map(Object.entries(spec.nodeSelector ?? {})).get(key) ?? value;
      if (given === value) continue;
      const wanted = `runtimeClass.scheduling.nodeSelector[${key}] = ${value}`;
      throw rejected(`conflict: ${wanted}; pod.spec.nodeSelector[${key}] = ${given}`);
    }
    if (Object.keys(nodeSelector).length > 0) spec.nodeSelector = { ...spec.nodeSelector, ...nodeSelector };
    return { ...pod, spec: { ...spec, tolerations: merged(spec.tolerations ?? [], tolerations) } };
  },
};

function merged(own: readonly Toleration[], more: readonly Toleration[]): Toleration[] {
  return [...own, ...more.filter((one) => !own.some((other) => deepEqual(one, other)))];
}
