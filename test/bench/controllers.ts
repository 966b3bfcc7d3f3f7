/**
 * `tri bench controllers`: seconds from the creation of workloads until their 300 pods exist, and from their deletion
 * until the pods are gone, on three servers without nodes. The baseline is a client that creates and deletes the same
 * pods directly. Each figure is the median of three rounds.
 */
import { DEPLOYMENTS, JOBS, PODS, type Pod, type Resource, STATEFULSETS } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { createInformer, listWatchOf } from "@trireme/controller";
import { triOk } from "../e2e/cluster.ts";
import { benchClient } from "../e2e/following-client.ts";
import { expectThat } from "../e2e/process.ts";
import { ROUNDS, median, printFigure } from "./report/figures.ts";

const TOTAL_PODS = 300;
const POLL_MS = 5;
const TIMEOUT_MS = 90_000;
/** The gate keeps the scheduler out of the measurement. */
const POD_SPEC = { schedulingGates: [{ name: "bench" }], containers: [{ name: "c", image: "none" }] };

interface Workload {
  readonly resource: Resource;
  readonly objects: number;
  readonly spec: (name: string, pods: number) => object;
}

const replicated = (name: string, replicas: number): object => ({
  replicas,
  selector: { matchLabels: { name } },
  template: { metadata: { labels: { name } }, spec: POD_SPEC },
});

const WORKLOADS: readonly Workload[] = [
  { resource: DEPLOYMENTS, objects: 1, spec: replicated },
  { resource: DEPLOYMENTS, objects: 100, spec: replicated },
  {
    resource: STATEFULSETS,
    objects: 10,
    spec: (name, pods) => ({ ...replicated(name, pods), podManagementPolicy: "Parallel" }),
  },
  {
    resource: JOBS,
    objects: 10,
    spec: (_, parallelism) => ({ parallelism, template: { spec: { ...POD_SPEC, restartPolicy: "Never" } } }),
  },
];

async function measure(client: ApiClient, countPods: () => number, { resource, objects, spec }: Workload) {
  const api = client.resource<{ metadata: { name: string }; spec: object }>(resource, "default");
  const times = { create: [] as number[], delete: [] as number[] };
  for (let round = 0; round < ROUNDS; round++) {
    const names = Array.from({ length: objects }, (_, i) => `round${round}-${i}-of-${objects}`);
    const secondsUntil = async (pods: number, request: (name: string) => Promise<unknown>): Promise<number> => {
      const start = performance.now();
      await Promise.all(names.map(request));
      while (countPods() !== pods) {
        expectThat(performance.now() - start < TIMEOUT_MS, `${resource.resource}: ${countPods()} pods, not ${pods}`);
        await sleep(POLL_MS);
      }
      return (performance.now() - start) / 1000;
    };
    const create = (name: string) => api.create({ metadata: { name }, spec: spec(name, TOTAL_PODS / objects) });
    times.create.push(await secondsUntil(TOTAL_PODS, create));
    times.delete.push(await secondsUntil(0, (name) => api.delete(name, { propagationPolicy: "Background" })));
  }
  return { create: median(times.create), delete: median(times.delete) };
}

await triOk("down", "--purge");
try {
  await triOk("up", "--nodes", "0");
  const client = await benchClient();
  const pods = createInformer<Pod>({ name: "pods", listWatch: listWatchOf(client.metadataOnly(), PODS, "default") });
  pods.start();
  const countPods = (): number => pods.list().length;
  const direct = await measure(client, countPods, { resource: PODS, objects: TOTAL_PODS, spec: () => POD_SPEC });
  for (const workload of WORKLOADS) {
    const times = await measure(client, countPods, workload);
    for (const verb of ["create", "delete"] as const) {
      const figure = `${verb} ${workload.objects} ${workload.resource.resource}`;
      printFigure({ bench: "controllers", figure, unit: "s", value: times[verb], baseline: direct[verb] });
    }
  }
} finally {
  await triOk("down", "--purge");
}
process.exit();
