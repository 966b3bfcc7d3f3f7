import type { KubeObject, PodSpec, PodTemplateSpec, Resource } from "@trireme/api";

/** Path to the pod template in each workload resource. */
const TEMPLATES: Readonly<Record<string, readonly string[]>> = {
  podtemplates: ["template"],
  replicationcontrollers: ["spec", "template"],
  "replicasets.apps": ["spec", "template"],
  "deployments.apps": ["spec", "template"],
  "statefulsets.apps": ["spec", "template"],
  "daemonsets.apps": ["spec", "template"],
  "jobs.batch": ["spec", "template"],
  "cronjobs.batch": ["spec", "jobTemplate", "spec", "template"],
};

export function templatePath({ group, resource }: Resource): readonly string[] | undefined {
  return TEMPLATES[group === "" ? resource : `${resource}.${group}`];
}

export function hasTemplate(resource: Resource): boolean {
  return templatePath(resource) !== undefined;
}

/** Returns the pod template of a workload. */
export function templateOf(resource: Resource, object: KubeObject): (PodTemplateSpec & { spec: PodSpec }) | undefined {
  let value: unknown = object;
  for (const key of templatePath(resource) ?? ["none"]) value = (value as Record<string, unknown> | undefined)?.[key];
  const template = value as PodTemplateSpec | undefined;
  return template?.spec === undefined ? undefined : template;
}
