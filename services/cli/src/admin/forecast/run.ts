import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { CONFIGMAPS, type KubeObject } from "@trireme/api";
import type { ApiClient, ResourceClient } from "@trireme/client";
import { FORECAST_RESOURCES, type Forecast, type ForecastRequest, type WhatIf } from "@trireme/controller";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { findPrograms } from "../../shared/host/programs.ts";

const PAGE_SIZE = 500;

/** Copies the state of a cluster and simulates a change on the copy. Sends only read requests. */
export async function runForecast(client: ApiClient, whatIf: WhatIf): Promise<Forecast> {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const settings = await client
    .resource<KubeObject>(CONFIGMAPS, namespace)
    .list({ fieldSelector: `metadata.name=${name}` });
  const objects = [...settings.items];
  for (const resource of FORECAST_RESOURCES) {
    for await (const page of pagesAt(client.resource(resource), settings.resourceVersion)) objects.push(...page);
  }
  const workerData: ForecastRequest = { whatIf, objects, nowMs: Date.now() };
  const [forecast] = await once(new Worker(`${findPrograms().bundles}/simulate.mjs`, { workerData }), "message");
  return forecast as Forecast;
}

/** With a limit, a list is served at exactly the given revision, so that the lists of all resources are consistent. */
async function* pagesAt(
  api: ResourceClient<KubeObject>,
  resourceVersion: string,
): AsyncGenerator<readonly KubeObject[]> {
  let page = await api.list({ limit: PAGE_SIZE, resourceVersion });
  yield page.items;
  while (page.continue !== undefined) {
    page = await api.list({ limit: PAGE_SIZE, continue: page.continue });
    yield page.items;
  }
}
