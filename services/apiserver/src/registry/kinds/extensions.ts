import type { APIService, CustomResourceDefinition, ValidatingAdmissionPolicy } from "@trireme/api";
import { CLEANUP_FINALIZER, withDefinitionStatus, withTerminating, withTypeChecking } from "@trireme/api-machinery";
import { rfc3339 } from "../metadata.ts";
import type { Strategy } from "./strategy.ts";

export const definitions: Strategy<CustomResourceDefinition> = {
  hasGeneration: true,
  statusResets: "metadata",
  // Sets the accepted names and conditions, so that the resource is served as soon as the definition is written.
  beforeWrite: (next, _, { ranges, nowMs }) => withDefinitionStatus(next, ranges.definitions(), rfc3339(nowMs)),
  finalizer: CLEANUP_FINALIZER,
  markTerminating: (definition, nowMs) => withTerminating(definition, rfc3339(nowMs)),
};

export const apiServices: Strategy<APIService> = {
  statusResets: "metadata",
  // An APIService without a Service is available, since this apiserver serves its group.
  beforeWrite(next, current, { nowMs }) {
    const wasLocal = current !== undefined && current.spec.service === undefined;
    if (wasLocal || next.spec.service !== undefined) return next;
    const available = { type: "Available", status: "True", reason: "Local", lastTransitionTime: rfc3339(nowMs) };
    return { ...next, status: { conditions: [{ ...available, message: "Local APIServices are always available" }] } };
  },
};

export const validatingPolicies: Strategy<ValidatingAdmissionPolicy> = {
  hasGeneration: true,
  statusResets: "metadata",
  beforeWrite: (next, _, { ranges }) => withTypeChecking(next, ranges.customResources()),
};
