/** Stops and starts workloads through libs/release. */
import type { KubeObject } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { DEFAULT_TIMEOUT_MS, type WorkloadClient, delaysStop, startWorkloads, stopWorkloads } from "@trireme/release";
import { JOBS, PODS, pathOf } from "../model/kinds.ts";
import { WORKLOAD_KINDS, type Workload, podQueryOf, projectsOf } from "../model/projects.ts";
import { patch, request } from "./http.ts";
import { list } from "./release.ts";

const POLL_MS = 1000;

async function readWorkloads(namespace: string): Promise<Workload[]> {
  const lists = await Promise.all(WORKLOAD_KINDS.map((kind) => list(kind, namespace)));
  return projectsOf(lists.flat(), [], Date.now()).flatMap(({ workloads }) => workloads);
}

const CLIENT: WorkloadClient<Workload> = {
  patch: ({ kind, object: { metadata } }, body) => patch(pathOf(kind, metadata.namespace, metadata.name), body),
  listPods: (namespace, selector) => list(PODS, namespace, selector),
  delete: (kind, namespace, name) =>
    ignoring(
      "NotFound",
      request(pathOf(kind === "Job" ? JOBS : PODS, namespace, name), {
        method: "DELETE",
        query: { propagationPolicy: "Background" },
      }),
    ),
  async waitUntilStopped(workload) {
    const { name, namespace } = workload.object.metadata;
    const [selector] = podQueryOf([workload]).labelSelector ?? [];
    const deadline = performance.now() + DEFAULT_TIMEOUT_MS;
    while (selector !== undefined && (await list(PODS, namespace, selector)).some(delaysStop)) {
      if (performance.now() > deadline) throw new TriremeError("Timeout", `${name} has not stopped yet`);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  },
  report: () => {},
};

/** Acts on the present state of the objects, which are in one namespace. */
export async function stopOrStart(verb: "Stop" | "Start", objects: readonly KubeObject[]): Promise<void> {
  const all = await readWorkloads(objects[0]!.metadata.namespace ?? "");
  const named = all.filter(({ object }) => objects.some(({ metadata }) => metadata.uid === object.metadata.uid));
  if (named.length < objects.length)
    throw new TriremeError("Conflict", "A service was replaced or removed. Try again.");
  await (verb === "Stop" ? stopWorkloads(CLIENT, named) : startWorkloads(CLIENT, named, all));
}
