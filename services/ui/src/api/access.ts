import { QueryClient, queryOptions, useQuery } from "@tanstack/react-query";
import { type SelfSubjectAccessReview, type SelfSubjectReview, apiGroupOf } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { NAMESPACES_PATH, type VisibleNamespaces } from "@trireme/contracts";
import type { Addressable } from "../model/kinds.ts";
import { request } from "./http.ts";

export const queries = new QueryClient({
  defaultOptions: {
    queries: {
      // The cluster may be reachable although the browser reports that it is offline.
      networkMode: "always",
      retry: (failures, error) => failures < 2 && (errorFrom(error).retryable || errorFrom(error).code === "Unknown"),
    },
    mutations: { networkMode: "always" },
  },
});

const scopeQuery = queryOptions({
  queryKey: ["scope"],
  queryFn: () => request<VisibleNamespaces>(NAMESPACES_PATH),
  // Also detects an expired session, which a WebSocket does not report.
  refetchInterval: 10_000,
  staleTime: 5000,
});

/** Undefined only until the first response, for which the layout waits. */
export const useScopeQuery = () => useQuery(scopeQuery);
export const useScope = (): VisibleNamespaces => useScopeQuery().data ?? { all: false, namespaces: [] };

export async function readUser(token?: string): Promise<string> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const path = `/apis/${body.apiVersion}/selfsubjectreviews`;
  const { status } = await request<SelfSubjectReview>(path, { method: "POST", body, ...(token && { token }) });
  return status?.userInfo?.username ?? "";
}

export const useUser = (): string | undefined =>
  useQuery({ queryKey: ["user"], queryFn: () => readUser(), staleTime: Infinity }).data;

export type Permission =
  | { readonly path: string }
  | {
      readonly verb: string;
      readonly kind: Addressable;
      readonly subresource?: string | undefined;
      readonly namespace?: string | undefined;
      readonly name?: string | undefined;
    };

function reviewQuery(permission: Permission) {
  const spec =
    "path" in permission ? { nonResourceAttributes: { verb: "get", ...permission } } : resourceSpec(permission);
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  return queryOptions({
    queryKey: ["review", spec],
    queryFn: async () => {
      const path = `/apis/${body.apiVersion}/selfsubjectaccessreviews`;
      return (await request<SelfSubjectAccessReview>(path, { method: "POST", body })).status?.allowed === true;
    },
    staleTime: 60_000,
  });
}

function resourceSpec({ kind, ...rest }: Exclude<Permission, { path: string }>) {
  return { resourceAttributes: { ...rest, group: apiGroupOf(kind.apiVersion), resource: kind.resource } };
}

export const can = (permission: Permission): Promise<boolean> => queries.fetchQuery(reviewQuery(permission));

/** Returns whether the user has a permission, or undefined until that is known. */
export function useCan(permission: Permission | undefined): boolean | undefined {
  const { data } = useQuery({ ...reviewQuery(permission ?? { path: "" }), enabled: permission !== undefined });
  return permission === undefined || data;
}

export function describeDenial(permission: Permission): string {
  if ("path" in permission) return `You have no permission for ${permission.path}.`;
  const { verb, kind, subresource, namespace } = permission;
  const resource = subresource ? `${kind.resource}/${subresource}` : kind.resource;
  return `You have no permission to ${verb} ${resource}${namespace ? ` in ${namespace}` : ""}.`;
}
