import {
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  type PodSpec,
  type Resource,
  STATEFULSETS,
  type Service,
} from "@trireme/api";
import { ALL_PORTS, CONVERTED, JOB_DEFINITION, isConvertedOver } from "@trireme/contracts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import type { Location } from "../../registry/object-store.ts";
import type { AdmissionPlugin } from "../plugin.ts";

/**
 * Reconciles the output of `tri compose convert` with an object that `tri apply` has made. That output is written without
 * a cluster: its Services may be headless, its images are not pinned, and it knows neither folders nor existing claims.
 */
export const convertedProjects: AdmissionPlugin = {
  name: "ConvertedProjects",
  appliesTo: ({ object, subresource }) => subresource === undefined && CONVERTED in (object.metadata.annotations ?? {}),
  reads: namesakesOf,
  mutate(request) {
    const { cluster, object, old, resource } = request;
    for (const { resource: other, namespace, name } of namesakesOf(request)) {
      if (!isConvertedOver(object, cluster.get(other, namespace, name))) continue;
      const fix = `add "x-trireme: { kind: ${other.kind} }" to the service and convert again`;
      throw forbidden(resource, name, `the service runs as a ${other.kind}, and would run twice; ${fix}`);
    }
    return isConvertedOver(object, old) ? keepDeployed(resource.kind, object, old!) : object;
  },
};

/** Returns where a new workload's service may run as another kind. The volumes of an image can decide the kind. */
function namesakesOf({ resource, object: { metadata }, old }: AdmissionRequest): Location[] {
  const kinds = [DEPLOYMENTS, STATEFULSETS] as Resource[];
  const others = old === undefined && kinds.includes(resource) ? kinds.filter((one) => one !== resource) : [];
  return others.map((other) => ({ resource: other, namespace: metadata.namespace, name: metadata.name }));
}

/** Returns the object with the parts of `old` that cannot change, or whose change would detach data. */
export function keepDeployed(kind: string, object: KubeObject, old: KubeObject): KubeObject {
  const next = structuredClone(object);
  const annotations = { ...next.metadata.annotations };
  delete annotations[CONVERTED];
  for (const [key, value] of Object.entries(old.metadata.annotations ?? {})) {
    if (kind === "PersistentVolumeClaim" && key.startsWith("trireme.dev/")) annotations[key] = value;
  }
  Object.assign(next.metadata, { annotations });
  if (kind === "Service") keepClusterIp(next as Service, old as Service);
  const [spec, before] = [next, old].map((one) => (one as Partial<Deployment>).spec);
  // Validation follows, and rejects a template without containers.
  if (spec?.template?.spec?.containers === undefined || before?.template.spec === undefined) return next;
  const isSameJob = kind === "Job" && annotations[JOB_DEFINITION] === old.metadata.annotations?.[JOB_DEFINITION];
  if (isSameJob) spec.template = before.template;
  else keepClaims(spec.template.spec, before.template.spec);
  return next;
}

/** Other clusters need a headless Service to reach undeclared ports. Here, the cluster IP forwards them. */
function keepClusterIp(service: Service, { metadata, spec }: Service): void {
  if (service.spec.clusterIP !== "None" || metadata.annotations?.[ALL_PORTS] !== "true") return;
  service.spec = { ...spec, ...(service.spec.ports?.length && { ports: service.spec.ports }) };
}

function keepClaims(pod: PodSpec, old: PodSpec): void {
  const claims = (old.volumes ?? []).filter(({ persistentVolumeClaim }) => persistentVolumeClaim !== undefined);
  for (const container of pod.containers) {
    const { volumeMounts = [] } = old.containers.find(({ name }) => name === container.name) ?? {};
    for (const mount of volumeMounts) {
      const volume = claims.find(({ name }) => name === mount.name);
      if (volume === undefined) continue;
      container.volumeMounts = withItem(container.volumeMounts, mount, ({ mountPath }) => mountPath);
      pod.volumes = withItem(pod.volumes, volume, ({ name }) => name);
    }
  }
}

/** Replaces the item with the same key, or appends it. */
function withItem<T>(list: readonly T[] = [], item: T, keyOf: (one: T) => string | undefined): T[] {
  const at = list.findIndex((one) => keyOf(one) === keyOf(item));
  return at < 0 ? [...list, item] : list.with(at, item);
}
