import type { DeleteOptions } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { DeletionOptions } from "../request/request.ts";

const POLICIES = ["Foreground", "Background", "Orphan"];

/** Validates DeleteOptions (apimachinery `ValidateDeleteOptions`). Throws Invalid. */
export function toDeletionOptions(options: DeleteOptions, dryRun = false): DeletionOptions {
  const { gracePeriodSeconds, propagationPolicy, orphanDependents, preconditions } = options;
  if (propagationPolicy !== undefined && orphanDependents !== undefined) {
    const both = "orphanDependents and deletionPropagation cannot be both set";
    throw invalid(`propagationPolicy: Invalid value: ${JSON.stringify(propagationPolicy)}: ${both}`);
  }
  if (propagationPolicy !== undefined && !POLICIES.includes(propagationPolicy)) {
    const supported = POLICIES.map((policy) => JSON.stringify(policy)).join(", ");
    const value = JSON.stringify(propagationPolicy.slice(0, 100));
    throw invalid(`propagationPolicy: Unsupported value: ${value}: supported values: ${supported}`);
  }
  const unknown = options.dryRun?.find((value) => value !== "All");
  if (unknown !== undefined) {
    throw invalid(`dryRun: Unsupported value: ${JSON.stringify(unknown.slice(0, 100))}: supported values: "All"`);
  }
  const legacy = orphanDependents === undefined ? undefined : orphanDependents ? "Orphan" : "Background";
  return {
    gracePeriodSeconds: gracePeriodSeconds === undefined ? undefined : Number(gracePeriodSeconds),
    propagationPolicy: propagationPolicy ?? legacy,
    uid: preconditions?.uid,
    resourceVersion: preconditions?.resourceVersion,
    dryRun: (options.dryRun ?? []).length > 0 || dryRun,
  };
}

function invalid(reason: string): TriremeError {
  return new TriremeError("Invalid", `DeleteOptions.meta.k8s.io "" is invalid: ${reason}`);
}
