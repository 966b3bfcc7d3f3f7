import * as api from "@trireme/api";
import { WORKLOADS, listAll, listTargets } from "@trireme/operations";
import { DEFAULT_TIMEOUT_MS } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { publishedUrls } from "../../kubectl/manifests/urls.ts";
import type { Progress } from "../../shared/progress.ts";
import { printUrls } from "../../projects/project/plan-output.ts";
import { waitForServices } from "../../projects/project/progress/wait.ts";
import { waitUntil } from "./wait.ts";

/** Waits until the services of `namespaces`, or of all, are ready and their URLs respond. */
export async function awaitWorkloads(access: Access, progress: Progress, namespaces?: Set<unknown>): Promise<void> {
  const { client } = access;
  const list = async (resources: readonly object[]) =>
    (await listTargets(client, resources)).filter(({ object }) => namespaces?.has(object.metadata.namespace) ?? true);
  await waitUntil("the status of services no longer counts the lost pods", async () => {
    const ready = (await listAll(client, api.PODS)).filter(api.isPodReady).map(({ metadata }) => metadata);
    return (await list(WORKLOADS)).every(({ object }) => {
      const { metadata, spec } = object as api.Deployment;
      const own = ready.filter(
        ({ namespace, labels }) => namespace === metadata.namespace && api.labelSelectorMatches(spec.selector, labels),
      );
      return (api.countsOf(object.kind, object).available ?? 0) <= own.length;
    });
  });
  const live = await list([...WORKLOADS, api.SERVICES, api.INGRESSES]);
  const urls = await publishedUrls(access, live, progress);
  const outcome = "the data is restored; `tri why -A` shows what the services lack";
  await waitForServices(client, live, { timeoutMs: DEFAULT_TIMEOUT_MS, settleMs: 0, urlsOf: urls.of, outcome });
  printUrls(await urls.confirmed(), live, urls.of);
}
