import { useQuery } from "@tanstack/react-query";
import type { Kind } from "../model/kinds.ts";
import { request } from "./http.ts";

const AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

interface Group {
  readonly metadata: { readonly name?: string };
  readonly versions: readonly {
    readonly version: string;
    readonly resources?: readonly {
      readonly resource: string;
      readonly responseKind?: { readonly kind: string };
      readonly scope: string;
      readonly verbs: readonly string[];
    }[];
  }[];
}

/** Returns all kinds that can be watched, each in its preferred version. */
export function useKinds() {
  return useQuery({
    queryKey: ["discovery"],
    queryFn: async (): Promise<Kind[]> => {
      const lists = await Promise.all(
        ["/api", "/apis"].map((path) => request<{ items: Group[] }>(path, { accept: AGGREGATED })),
      );
      return lists.flatMap(({ items }) => items.flatMap(kindsIn));
    },
    staleTime: 10_000,
  });
}

function kindsIn({ metadata, versions }: Group): Kind[] {
  const all = versions.flatMap(({ version, resources = [] }) =>
    resources
      .filter(({ verbs }) => verbs.includes("watch"))
      .map(({ resource, responseKind, scope }) => ({
        apiVersion: metadata.name ? `${metadata.name}/${version}` : version,
        kind: responseKind?.kind ?? resource,
        resource,
        namespaced: scope === "Namespaced",
      })),
  );
  return all.filter((kind, i) => all.findIndex(({ resource }) => resource === kind.resource) === i);
}
