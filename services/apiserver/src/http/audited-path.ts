import { TriremeError } from "@trireme/base";
import type { AuditObjectRef } from "@trireme/contracts";
import { attributesOfPath } from "./aggregation/request-attributes.ts";
import { targetOfRequest } from "./request-info.ts";

/**
 * Returns the verb and object of a request that has not been resolved to a resource, because it is rejected earlier or
 * belongs to an aggregated API. Returns nothing for other paths, and for invalid ones.
 */
export function auditedPath(method: string, url: string): [verb?: string, objectRef?: AuditObjectRef] {
  try {
    const { path, query } = targetOfRequest(method, url);
    const isCore = path.startsWith("/api/");
    const grouped = isCore ? path.replace("/api/", "/apis/core/") : path;
    const attributes = attributesOfPath(method, grouped, query);
    if (attributes === undefined) return [];
    const { verb, group, resource, namespace, name } = attributes;
    const apiGroup = isCore ? undefined : group;
    const apiVersion = grouped.split("/")[3];
    return [
      verb,
      { resource, namespace, name, apiGroup, apiVersion, subresource: attributes.subresource?.split("/")[0] },
    ];
  } catch (thrown) {
    if (!(thrown instanceof TriremeError)) throw thrown;
    return [];
  }
}
