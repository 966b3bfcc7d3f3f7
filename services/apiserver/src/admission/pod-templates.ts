import type { KubeObject, PodSpec, PodTemplateSpec, Resource } from "@trireme/api";
import { strategyFor } from "../registry/kinds/strategies.ts";

export function templatePath(resource: Resource): readonly string[] | undefined {
  return strategyFor(resource).templatePath;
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
