import { JOBS, type Job, type Pod } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { TASK_MARKER } from "@trireme/contracts";
import { controllerReference } from "../../shared/ownership.ts";
import { podFromTemplate } from "../replicaset/pod-from-template.ts";
import type { NewPod } from "./balance.ts";
import { INDEX_KEY, attemptAnnotations } from "./indexes.ts";
import { finalizersOf } from "./tracking.ts";

/** `isComposeTask` gives the pod the marker of a compose service. */
export function podOf(job: Job, { index, attempt }: NewPod, prng: Prng, isComposeTask: boolean): Pod {
  const name = index === undefined ? job.metadata.name : `${job.metadata.name}-${index}`;
  const owner = { name, namespace: job.metadata.namespace ?? "", reference: controllerReference(JOBS, job) };
  const pod = podFromTemplate(owner, job.spec.template, prng);
  const metadata = { ...pod.metadata, finalizers: finalizersOf(pod, true) };
  if (isComposeTask) metadata.annotations = { ...metadata.annotations, ...TASK_MARKER };
  if (index === undefined) return { ...pod, metadata };
  const indexLabel = { [INDEX_KEY]: String(index) };
  const env = { name: "JOB_COMPLETION_INDEX", value: String(index) };
  const withIndex = <C extends { env?: { name: string }[] }>(container: C): C =>
    container.env?.some((one) => one.name === env.name)
      ? container
      : { ...container, env: [...(container.env ?? []), env] };
  const { initContainers, containers } = pod.spec;
  return {
    ...pod,
    metadata: {
      ...metadata,
      labels: { ...metadata.labels, ...indexLabel },
      annotations: { ...metadata.annotations, ...indexLabel, ...(attempt && attemptAnnotations(attempt)) },
    },
    spec: {
      ...pod.spec,
      hostname: name,
      containers: containers.map(withIndex),
      ...(initContainers === undefined ? {} : { initContainers: initContainers.map(withIndex) }),
    },
  };
}
