import { INGRESSES, type KubeObject, type Pod, SERVICES } from "@trireme/api";
import type { Target } from "../objects/resolve.ts";
import { type Scope, ignoreForbidden, listIn } from "../objects/scope.ts";
import { createProgress } from "../../shared/progress.ts";
import { publishedUrls } from "./urls.ts";

/** Returns a function that lists the URLs that route to a pod, Ingress URLs first. */
export async function podUrls(
  scope: Scope,
  accept: (route: Target) => boolean = () => true,
): Promise<(pod: Pod) => string[]> {
  const lists = await Promise.all(
    [INGRESSES, SERVICES].map(async (resource) =>
      ((await ignoreForbidden(listIn(scope, resource, {}))) ?? []).map((object) => ({ resource, object })),
    ),
  );
  const urls = await publishedUrls(scope, lists.flat().filter(accept), createProgress());
  return (pod) => [...new Set(urls.of({ metadata: pod.metadata, spec: { template: pod } } as KubeObject))];
}
