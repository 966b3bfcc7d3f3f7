import {
  type AdmissionPolicy,
  type AdmissionPolicyBinding,
  type Resource,
  type ResourceCatalog,
  apiGroupOf,
} from "@trireme/api";
import type { Authorizer } from "../../auth/authorizer.ts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { deepEqual } from "../../registry/equality.ts";
import { forbidden } from "../../registry/errors.ts";
import type { AdmissionPlugin } from "../plugin.ts";
import { MUTATING, VALIDATING } from "./applications.ts";

const ALL = "*";

/** The resource of the policies, by the resource of a policy or binding. */
const POLICIES: ReadonlyMap<Resource, Resource> = new Map(
  [VALIDATING, MUTATING].flatMap(({ policies, bindings }) => [policies, bindings].map((one) => [one, policies])),
);

/**
 * Requires read access to the params that a policy or binding references (Kubernetes'
 * `pkg/registry/admissionregistration`). Otherwise a policy's messages or mutations could leak their contents.
 */
export function paramPermissions(authorizer: Authorizer, catalog: () => ResourceCatalog): AdmissionPlugin {
  return {
    name: "PolicyParamPermissions",
    appliesTo: ({ resource, subresource }) => subresource === undefined && POLICIES.has(resource),
    validate(request) {
      const { resource, object, old, user } = request;
      const referred = paramsIn(request);
      if (referred === undefined || deepEqual(specOf(object), specOf(old))) return [];
      const { apiVersion = "", kind = "", namespace = ALL, name = ALL } = referred;
      const params = catalog().resourceForKind(apiVersion, kind);
      // An unknown kind may be defined later, so require access to all resources in its group.
      const of = {
        group: apiGroupOf(apiVersion),
        resource: params?.resource ?? ALL,
      };
      if (authorizer.authorize(user, { verb: "get", ...of, namespace, name }).allowed) return [];
      const objects = name === ALL ? "all objects" : `"${name}"`;
      const message = `user "${user.name}" must have "get" permission on ${objects} of the parameters' kind (kind=${kind}, apiVersion=${apiVersion})`;
      throw forbidden(resource, object.metadata.name!, message);
    },
  };
}

const specOf = (object: object | undefined): unknown => (object as { spec?: unknown } | undefined)?.spec;

interface Params {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly namespace?: string;
  readonly name?: string;
}

function paramsIn({ resource, object, cluster }: AdmissionRequest): Params | undefined {
  const policies = POLICIES.get(resource)!;
  if (resource === policies) return (object as AdmissionPolicy).spec.paramKind;
  const { paramRef, policyName = "" } = (object as AdmissionPolicyBinding).spec;
  const policy = cluster.peek(policies, undefined, policyName);
  // A policy that is created later may have parameters of any kind.
  const paramKind =
    policy === undefined ? { apiVersion: "*/*", kind: ALL } : (policy as AdmissionPolicy).spec.paramKind;
  return paramRef === undefined || paramKind === undefined ? undefined : { ...paramRef, ...paramKind };
}
