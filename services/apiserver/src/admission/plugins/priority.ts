import { PREEMPT, PRIORITYCLASSES, type Pod, type PriorityClass, type Resource } from "@trireme/api";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore, isCreateOf } from "../plugin.ts";

const CLASSES = PRIORITYCLASSES as Resource;

const isPodCreate = isCreateOf("pods");

/** Resolves a pod's priority from its PriorityClass, and permits at most one `globalDefault` class. */
export const priority: AdmissionPlugin = {
  name: "Priority",
  appliesTo: ({ resource, subresource }) =>
    subresource === undefined && (isCore(resource, "pods") || resource === CLASSES),
  reads(request) {
    const name = isPodCreate(request) ? ((request.object as Partial<Pod>).spec?.priorityClassName ?? "") : "";
    return name === "" ? [] : [{ resource: CLASSES, namespace: undefined, name }];
  },
  mutate(request) {
    const { resource, object, old } = request;
    if (resource === CLASSES) return object;
    return old === undefined ? withPriority(request) : withStored(object as Pod, old as Pod);
  },
  validate({ resource, object, cluster }) {
    if (resource !== CLASSES || (object as PriorityClass).globalDefault !== true) return [];
    const { name } = object.metadata;
    const other = defaultClasses(cluster).find(({ metadata }) => metadata.name !== name);
    if (other === undefined) return [];
    const reason = `PriorityClass ${other.metadata.name} is already marked as default. Only one default can exist`;
    throw forbidden(resource, name, reason);
  },
  validateDeletion({ resource, object }) {
    if (resource !== CLASSES || !object.metadata.name.startsWith("system-")) return;
    throw forbidden(resource, object.metadata.name, "this is a system priority class and cannot be deleted");
  },
};

function defaultClasses(cluster: AdmissionRequest["cluster"]): PriorityClass[] {
  return ([...cluster.list(CLASSES)] as PriorityClass[]).filter(({ globalDefault }) => globalDefault === true);
}

function withPriority({ resource, object, cluster }: AdmissionRequest): Pod {
  const pod = object as Pod;
  const { priority: given, preemptionPolicy } = pod.spec;
  const found = classOf(pod, cluster);
  if (found === undefined && pod.spec.priorityClassName) {
    const reason = `no PriorityClass with name ${pod.spec.priorityClassName} was found`;
    throw forbidden(resource, pod.metadata.name, reason);
  }
  const { value = 0, preemptionPolicy: policy = PREEMPT, metadata } = found ?? {};
  const by = "priority admission controller computed";
  if (given !== undefined && given !== value) {
    const what = `the integer value of priority (${given}) must not be provided in pod spec`;
    throw forbidden(resource, pod.metadata.name, `${what}; ${by} ${value} from the given PriorityClass name`);
  }
  if (preemptionPolicy !== undefined && preemptionPolicy !== policy) {
    const what = `the string value of PreemptionPolicy (${preemptionPolicy}) must not be provided in pod spec`;
    throw forbidden(resource, pod.metadata.name, `${what}; ${by} ${policy} from the given PriorityClass name`);
  }
  const named = metadata === undefined ? {} : { priorityClassName: metadata.name };
  return { ...pod, spec: { ...pod.spec, ...named, priority: value, preemptionPolicy: policy } };
}

/** Returns the class that the pod names, or the default class. Among several defaults, the lowest value wins. */
function classOf({ spec }: Pod, cluster: AdmissionRequest["cluster"]): PriorityClass | undefined {
  if (spec.priorityClassName)
    return cluster.get(CLASSES, undefined, spec.priorityClassName) as PriorityClass | undefined;
  return defaultClasses(cluster).toSorted((a, b) => (a.value ?? 0) - (b.value ?? 0))[0];
}

/** Keeps the stored priority in updates that omit it. */
function withStored(pod: Pod, old: Pod): Pod {
  const { priority: level = old.spec.priority, preemptionPolicy = old.spec.preemptionPolicy } = pod.spec;
  const set = { ...(level === undefined ? {} : { priority: level }) };
  return { ...pod, spec: { ...pod.spec, ...set, ...(preemptionPolicy === undefined ? {} : { preemptionPolicy }) } };
}
