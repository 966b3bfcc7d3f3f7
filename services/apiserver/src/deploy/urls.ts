import { type Api, INGRESSES, PODS, type Pod, SERVICES, type Service, isPodReady } from "@trireme/api";
import { urlsOf } from "@trireme/contracts";
import { listMembers } from "@trireme/release";

const MAX_URLS = 100;

/** Returns the URLs of a project's hosts and published ports. A node port has the address of a node that runs a pod. */
export async function readUrls(api: Api, project: string): Promise<string[]> {
  const exposed = (await listMembers(api, project, [INGRESSES, SERVICES])).filter((one) => urlsOf(one).length > 0);
  if (exposed.length === 0) return [];
  // The users of a project may not read nodes.
  const node = (await api.resource<Pod>(PODS, project).list()).items.find(isPodReady)?.status?.hostIP;
  const urls = exposed.flatMap((object) => {
    const address = (object as Service).status?.loadBalancer?.ingress?.[0]?.ip ?? node;
    return urlsOf(object).flatMap(({ scheme, host = address, port, path = "" }) =>
      host === undefined ? [] : (URL.parse(`${scheme}://${host}:${port}${path}`)?.href ?? []),
    );
  });
  return [...new Set(urls)].slice(0, MAX_URLS);
}
