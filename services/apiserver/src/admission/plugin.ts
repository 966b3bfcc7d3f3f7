import type { KubeObject, Resource } from "@trireme/api";
import type { Admission, AdmissionRequest, DeletionRequest, SubresourceRequest } from "../registry/admission.ts";
import type { Location } from "../registry/object-store.ts";

/** An admission plugin. It must be pure, because it runs again when a write is retried after a conflict. */
export interface AdmissionPlugin {
  readonly name: string;
  /** Whether the plugin handles a create or update. */
  readonly appliesTo: (request: AdmissionRequest) => boolean;
  /** Objects that the plugin depends on, which must be fetched from the store on a cache miss. */
  readonly reads?: (request: AdmissionRequest) => readonly Location[];
  readonly checkAccess?: Admission["checkAccess"];
  /** Returns the mutated object. Throws to reject the request. */
  readonly mutate?: (request: AdmissionRequest) => KubeObject;
  /** Returns warnings for the client. Throws to reject the request. */
  readonly validate?: (request: AdmissionRequest) => readonly string[];
  /** Returns warnings for the client. Throws to reject a deletion. */
  readonly validateDeletion?: (request: DeletionRequest) => readonly string[] | undefined;
  /** Returns warnings for the client. Throws to reject a request to a subresource that stores no object. */
  readonly validateSubresource?: (request: SubresourceRequest) => readonly string[];
}

/** Admission without webhooks, which is synchronous. */
export interface AdmissionChain extends Admission {
  mutate(request: AdmissionRequest): KubeObject;
  validate(request: AdmissionRequest): readonly string[];
  validateDeletion(request: DeletionRequest): readonly string[];
  validateSubresource(request: SubresourceRequest): readonly string[];
}

/** Chains plugins in order. Each mutating plugin sees earlier mutations; validating plugins see the final object. */
export function admissionChain(plugins: readonly AdmissionPlugin[]): AdmissionChain {
  return {
    reads: (request) =>
      plugins.flatMap(({ appliesTo, reads }) => (reads !== undefined && appliesTo(request) ? reads(request) : [])),
    checkAccess(user, resource, stored) {
      for (const { checkAccess } of plugins) checkAccess?.(user, resource, stored);
    },
    mutate(request) {
      let { object } = request;
      for (const { appliesTo, mutate } of plugins) {
        if (mutate !== undefined && appliesTo(request)) object = mutate({ ...request, object });
      }
      return object;
    },
    validate: (request) =>
      truncateWarnings(
        plugins.flatMap(({ appliesTo, validate }) =>
          validate !== undefined && appliesTo(request) ? validate(request) : [],
        ),
      ),
    validateDeletion: (request) =>
      truncateWarnings(plugins.flatMap(({ validateDeletion }) => validateDeletion?.(request) ?? [])),
    validateSubresource: (request) =>
      truncateWarnings(plugins.flatMap(({ validateSubresource }) => validateSubresource?.(request) ?? [])),
  };
}

/**
 * Warnings are sent in headers, and some clients accept only 16 KiB of headers. As in Kubernetes, each warning is
 * truncated if the total exceeds 4 KiB.
 */
const MAX_WARNINGS_LENGTH = 4096;
const TRUNCATED_WARNING_LENGTH = 256;

export function truncateWarnings(warnings: readonly string[]): readonly string[] {
  const length = warnings.reduce((sum, text) => sum + text.length, 0);
  if (length <= MAX_WARNINGS_LENGTH) return warnings;
  const kept = warnings.slice(0, MAX_WARNINGS_LENGTH / TRUNCATED_WARNING_LENGTH);
  return kept.map((text) => text.slice(0, TRUNCATED_WARNING_LENGTH));
}

/** Whether this is the core group resource called `name`. */
export function isCore({ group, resource }: Resource, name: string): boolean {
  return group === "" && resource === name;
}

/** Returns a predicate that matches create requests for the given core resource. */
export function isCreateOf(name: string): AdmissionPlugin["appliesTo"] {
  return ({ resource, subresource, old }) => isCore(resource, name) && subresource === undefined && old === undefined;
}
