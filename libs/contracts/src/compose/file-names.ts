/** The names of a project's objects in the terms of its compose file, for readers who do not know Kubernetes' kinds. */
import { type Event, type KubeObject, MANIFEST_SERVICE, VOLUME_ANNOTATIONS, podTemplateOf } from "@trireme/api";
import { isReleased } from "./converted.ts";
import { NAME_LABEL } from "./depends-on.ts";
import { isComposeService } from "./marker.ts";

/** The parts of a service, by the kinds of their objects. */
const PARTS: Readonly<Record<string, string>> = {
  ConfigMap: "files",
  HorizontalPodAutoscaler: "autoscale",
  Ingress: "hosts",
  NetworkPolicy: "networks",
  Secret: "secrets",
  Service: "ports",
};

/** The objects that belong to no service. */
const NOUNS: Readonly<Record<string, string>> = {
  ConfigMap: "config",
  Namespace: "project",
  PersistentVolumeClaim: "volume",
};

const STANDBYS_SUFFIX = "-standbys";

/** Returns the name of the ServiceAccount, the Secret and the PodDisruptionBudget of a database with standbys. */
export const standbysNameOf = (workload: string): string => `${workload}${STANDBYS_SUFFIX}`;

/** Returns the database whose ServiceAccount or Secret the object is. The claim of the database owns both. */
function databaseOf({ metadata: { name, ownerReferences = [] } }: KubeObject): string | undefined {
  const isOfClaim = ownerReferences.some(({ kind }) => kind === "PersistentVolumeClaim");
  return isOfClaim && name.endsWith(STANDBYS_SUFFIX) ? name.slice(0, -STANDBYS_SUFFIX.length) : undefined;
}

/** Whether an object comes from a compose file. Only pods, workloads and claims show that without managed fields. */
export function isFromComposeFile(object: KubeObject): boolean {
  const { annotations = {} } = object.metadata;
  if (isComposeService(object) || VOLUME_ANNOTATIONS.source in annotations || databaseOf(object)) return true;
  return isReleased(object) && !(MANIFEST_SERVICE in annotations);
}

/** Names an object of a project, such as `web`, `ports of web` or `volume data`. That of a manifest keeps its kind. */
export function nameInFile(object: KubeObject): string {
  const { kind = "", metadata } = object;
  if (metadata.annotations?.[MANIFEST_SERVICE] !== undefined) return `${kind}/${metadata.name}`;
  const database = databaseOf(object);
  if (database !== undefined) return `${kind === "Secret" ? "password" : "account"} of the standbys of ${database}`;
  const service = metadata.labels?.[NAME_LABEL];
  if (podTemplateOf(object) !== undefined) return service ?? metadata.name;
  if (service !== undefined && PARTS[kind] !== undefined) return `${PARTS[kind]} of ${service}`;
  return `${NOUNS[kind] ?? kind.toLowerCase()} ${metadata.name}`;
}

/** Like {@link nameInFile}, for an object that may no longer exist. `service` is its service, if that is known. */
export function subjectInFile(
  { kind = "", name = "" }: Pick<Event["involvedObject"], "kind" | "name">,
  service?: string,
): string {
  if (/^(?:Deployment|\w+Set|(?:Cron)?Job)$/.test(kind)) return service ?? name;
  if (kind === "HealthReport") return `project ${name}`;
  // The other parts of a service have its name.
  const labels = kind === "Secret" || kind === "ConfigMap" ? {} : { [NAME_LABEL]: name };
  return nameInFile({ kind, metadata: { name, labels } });
}
