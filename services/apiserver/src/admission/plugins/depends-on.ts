import type { Pod } from "@trireme/api";
import { DEPENDS_ON, DEPENDS_ON_CONTAINER, MAX_DEPENDENCIES, parseDependencies } from "@trireme/contracts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCreateOf } from "../plugin.ts";
import { hasTemplate, templateOf } from "../pod-templates.ts";

const isPodCreate = isCreateOf("pods");

/** Adds a scheduling gate to pods with start dependencies, and validates the annotation in pods and pod templates. */
export const dependsOn: AdmissionPlugin = {
  name: "DependsOn",
  appliesTo: (request) => isPodCreate(request) || (request.subresource === undefined && hasTemplate(request.resource)),
  mutate(request) {
    if (!isPodCreate(request)) return request.object;
    const pod = request.object as Pod;
    if (!pod.metadata.annotations?.[DEPENDS_ON] || pod.spec.nodeName) return pod;
    const others = (pod.spec.schedulingGates ?? []).filter(({ name }) => name !== DEPENDS_ON);
    const { initContainers: all = [], ...rest } = pod.spec;
    const initContainers = all.filter(({ name }) => !name?.startsWith(DEPENDS_ON_CONTAINER));
    const schedulingGates = [...others, { name: DEPENDS_ON }];
    return { ...pod, spec: { ...rest, ...(initContainers.length > 0 && { initContainers }), schedulingGates } };
  },
  validate({ resource, object }) {
    const pod = hasTemplate(resource) ? templateOf(resource, object) : (object as Pod);
    const text = pod?.metadata?.annotations?.[DEPENDS_ON];
    if (text === undefined) return [];
    if (parseDependencies(text) === undefined) {
      const reason = `annotation ${DEPENDS_ON} must be a list such as "cache=started,db=healthy,migrate=completed", with at most ${MAX_DEPENDENCIES} items`;
      throw forbidden(resource, object.metadata.name, reason);
    }
    return pod?.spec.nodeName ? [`annotation ${DEPENDS_ON} has no effect, because spec.nodeName is set`] : [];
  },
};
