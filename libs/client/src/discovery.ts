import { TriremeError } from "@trireme/base";
import type { ApiClient, ResourceRef } from "./types.ts";

/** One version of a resource, as reported by API discovery. */
export interface DiscoveredResource extends ResourceRef {
  readonly kind: string;
  readonly singular: string;
  readonly shortNames: readonly string[];
  readonly hasScale: boolean;
}

const AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

interface DiscoveryDocument {
  readonly items: readonly {
    readonly metadata: { readonly name?: string };
    readonly versions: readonly {
      readonly version: string;
      readonly resources?: readonly {
        readonly resource: string;
        readonly responseKind: { readonly kind: string };
        readonly scope: "Namespaced" | "Cluster";
        readonly singularResource?: string;
        readonly shortNames?: readonly string[];
        readonly subresources?: readonly { readonly subresource: string }[];
      }[];
    }[];
  }[];
}

/** Returns the resources of all named groups, including custom resources. Preferred versions come first per group. */
export async function discoverResources(client: Pick<ApiClient, "raw">): Promise<DiscoveredResource[]> {
  const { status, body } = await client.raw("GET", "/apis", { headers: { accept: AGGREGATED } });
  if (status !== 200) throw new TriremeError("ServiceUnavailable", `API discovery failed with status ${status}`);
  const { items } = JSON.parse(body.toString()) as DiscoveryDocument;
  return items.flatMap(({ metadata: { name: group = "" }, versions }) =>
    versions.flatMap(({ version, resources = [] }) =>
      resources.map((one) => ({
        group,
        version,
        resource: one.resource,
        kind: one.responseKind.kind,
        namespaced: one.scope === "Namespaced",
        singular: one.singularResource ?? one.responseKind.kind.toLowerCase(),
        shortNames: one.shortNames ?? [],
        hasScale: one.subresources?.some(({ subresource }) => subresource === "scale") ?? false,
      })),
    ),
  );
}

export const EMPTY_RESOURCES_PATH = "/trireme/v1/empty-resources";

/**
 * Returns the custom resources, as `<plural>.<group>`, that have no objects in the apiserver's cache. Returns none if
 * the request is refused.
 */
export async function discoverEmptyResources(client: Pick<ApiClient, "raw">): Promise<ReadonlySet<string>> {
  const { status, body } = await client.raw("GET", EMPTY_RESOURCES_PATH);
  return new Set(status === 200 ? (JSON.parse(body.toString()) as { resources: string[] }).resources : []);
}
