import type { Job, KubeObject, Resource } from "@trireme/api";

/** The label that a Job's selector matches. Its value is the Job's uid. */
const CONTROLLER_UID = "batch.kubernetes.io/controller-uid";

/** Sets the selector and labels of a new Job unless it has `manualSelector`. */
export function withOwnSelector(resource: Resource, object: KubeObject): KubeObject {
  if (resource.group !== "batch" || resource.resource !== "jobs") return object;
  const job = object as Job;
  const { uid = "", name } = job.metadata;
  const { spec } = job;
  if (spec.manualSelector === true || Object.keys(spec.selector ?? {}).length > 0) return object;
  const labels = {
    ...spec.template.metadata?.labels,
    [CONTROLLER_UID]: uid,
    "batch.kubernetes.io/job-name": name,
    "controller-uid": uid,
    "job-name": name,
  };
  const template = { ...spec.template, metadata: { ...spec.template.metadata, labels } };
  const selected: Job = { ...job, spec: { ...spec, selector: { matchLabels: { [CONTROLLER_UID]: uid } }, template } };
  // As in Kubernetes, a Job without labels inherits those of its template.
  return job.metadata.labels === undefined ? { ...selected, metadata: { ...job.metadata, labels } } : selected;
}
