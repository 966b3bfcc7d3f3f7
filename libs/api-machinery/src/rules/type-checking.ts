import {
  type MatchResources,
  type Resource,
  SERVED_RESOURCES,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicySpec,
  apiVersionOf,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { STRING, type Type } from "@trireme/cel";
import { compilePolicy, expressionsOf } from "./admission-rules.ts";
import { messageType } from "./message-type.ts";
import { objectType } from "./object-type.ts";

/**
 * Type checking limits: the number of kinds (as in Kubernetes) and the total expression length (about 20 ms of compile
 * time).
 */
const MAX_KINDS = 10;
const MAX_LENGTH = 100_000;

interface ExpressionWarning {
  readonly fieldRef: string;
  readonly warning: string;
}

/**
 * Type-checks the policy's expressions against the kinds that it matches, and returns the policy with the warnings in
 * `status.typeChecking`. `custom` lists the served custom resources. No-op if the current generation was already checked.
 */
export function withTypeChecking(
  policy: ValidatingAdmissionPolicy,
  custom: readonly Resource[] = [],
): ValidatingAdmissionPolicy {
  const { metadata, spec, status } = policy;
  const { generation = 0 } = metadata;
  if (spec === undefined || status?.observedGeneration === generation) return policy;
  const expressionWarnings = typeWarnings(spec, custom);
  const typeChecking = expressionWarnings.length === 0 ? {} : { expressionWarnings };
  return { ...policy, status: { ...status, observedGeneration: generation, typeChecking } };
}

function typeWarnings(spec: ValidatingAdmissionPolicySpec, custom: readonly Resource[]): ExpressionWarning[] {
  const length = JSON.stringify(spec).length;
  const kinds = matchedKinds(spec.matchConstraints, custom).slice(
    0,
    Math.min(MAX_KINDS, Math.floor(MAX_LENGTH / length)),
  );
  const warnings = new Map<string, string[]>();
  for (const resource of kinds) {
    for (const { path, program } of expressionsOf(compilePolicy(spec, typeOf(resource)))) {
      if (typeof program !== "string") continue;
      const warning = `${apiVersionOf(resource)}, Kind=${resource.kind}: ${program}`;
      warnings.set(path, [...(warnings.get(path) ?? []), warning]);
    }
  }
  return [...warnings].map(([fieldRef, texts]) => ({ fieldRef, warning: texts.join("\n") }));
}

/** Returns the kinds that the rules match. As in Kubernetes, wildcards are skipped. */
function matchedKinds(match: MatchResources | undefined, custom: readonly Resource[]): Resource[] {
  const rules = match?.resourceRules ?? [];
  return [...SERVED_RESOURCES, ...custom].filter(({ group, version, resource }) =>
    rules.some(
      ({ apiGroups = [], apiVersions = [], resources = [] }) =>
        apiGroups.includes(group) && apiVersions.includes(version) && resources.includes(resource),
    ),
  );
}

function typeOf({ custom, schema }: Resource): Type {
  const fields = messageType(schema);
  const content = custom?.type();
  const head = { apiVersion: STRING, kind: STRING };
  return objectType((key) => ownValue(head, key) ?? (fields.field?.(key) ?? content?.field?.(key))?.type);
}
