import { JOBS, type KubeObject, PODS, type Pod } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { isStopped } from "@trireme/extensions";
import { DEFAULT_TIMEOUT_MS, type WorkloadClient, delaysStop } from "@trireme/release";
import { cliError } from "../errors/problem.ts";
import { follow } from "../objects/follow.ts";
import { type Target, clientFor, selects } from "../objects/resolve.ts";
import { ignoreNotFound } from "../access/access.ts";
import { printLine } from "../objects/output.ts";

export { isStopped };

/** Returns the port through which libs/release stops and starts workloads. */
export function workloadClient(client: ApiClient, timeoutMs = DEFAULT_TIMEOUT_MS): WorkloadClient<Target> {
  return {
    patch: (target, body) => clientFor(client, target).patch(target.object.metadata.name, { type: "merge", body }),
    listPods: async (namespace, labelSelector) =>
      (await client.resource<Pod>(PODS, namespace).list({ labelSelector })).items,
    delete: (kind, namespace, name) =>
      ignoreNotFound(
        client
          .resource<KubeObject>(kind === "Job" ? JOBS : PODS, namespace)
          .delete(name, { propagationPolicy: "Background" }),
      ),
    waitUntilStopped: (target) => waitUntilStopped(client, target, timeoutMs),
    report: printLine,
  };
}

/** Waits until the pods of a workload have ended. */
async function waitUntilStopped(client: ApiClient, target: Target, timeoutMs: number): Promise<void> {
  const { name, namespace } = target.object.metadata;
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(timeoutMs)]);
  const left = new Set<string>();
  await follow(client.resource<Pod>(PODS, namespace), { signal }, (changed, deleted) => {
    for (const pod of changed) {
      if (selects(target, pod) && delaysStop(pod)) left.add(pod.metadata.name);
      else left.delete(pod.metadata.name);
    }
    for (const pod of deleted) left.delete(pod.metadata.name);
    if (left.size === 0) done.abort();
  });
  if (done.signal.aborted) return;
  throw cliError("not-ready", `${name} has not stopped yet: ${[...left].join(", ")} still running`, {
    fix: `see \`tri why ${name} -n ${namespace}\``,
  });
}
