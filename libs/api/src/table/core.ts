import type {
  ComponentStatus,
  ConfigMap,
  Event,
  Lease,
  Namespace,
  Node,
  RuntimeClass,
  Secret,
  ServiceAccount,
} from "../kinds.ts";
import { findCondition } from "../resource.ts";
import { humanAge } from "./age.ts";
import { AGE, NAME, orNone, printer, text, wide } from "./column.ts";

export const runtimeClassPrinter = printer<RuntimeClass>([
  NAME,
  text("Handler", "Handler of the container runtime.", ({ handler }: RuntimeClass) => handler),
  AGE,
]);

export const componentStatusPrinter = printer<ComponentStatus>([
  NAME,
  text("Status", "Health of the component.", ({ conditions }) =>
    conditions?.[0]?.status === "True" ? "Healthy" : "Unhealthy",
  ),
  text("Message", "Result of the health check.", ({ conditions }) => conditions?.[0]?.message ?? ""),
  text("Error", "Error from the health check.", ({ conditions }) => conditions?.[0]?.error ?? ""),
]);

export const plainPrinter = printer([NAME, AGE]);

export const namespacePrinter = printer<Namespace>([
  NAME,
  text("Status", "Phase of the namespace.", ({ status }: Namespace) => status?.phase ?? ""),
  AGE,
]);

export const configMapPrinter = printer<ConfigMap>([
  NAME,
  text("Data", "Number of entries.", ({ data, binaryData }: ConfigMap) => sizeOf(data) + sizeOf(binaryData)),
  AGE,
]);

/** Prints Secrets without revealing their values or value sizes. */
export const secretPrinter = printer<Secret>([
  NAME,
  text("Type", "Type of the Secret.", ({ type }: Secret) => type ?? "Opaque"),
  text("Data", "Number of entries.", ({ data }: Secret) => sizeOf(data)),
  AGE,
]);

export const serviceAccountPrinter = printer<ServiceAccount>([
  NAME,
  text("Secrets", "Number of secrets.", ({ secrets }: ServiceAccount) => secrets?.length ?? 0),
  AGE,
]);

export const leasePrinter = printer<Lease>([
  NAME,
  text("Holder", "Identity of the holder.", ({ spec }: Lease) => spec?.holderIdentity ?? ""),
  AGE,
]);

const ROLE_PREFIX = "node-role.kubernetes.io/";

function nodeStatus({ spec, status }: Node): string {
  const ready = findCondition(status, "Ready");
  const word = ready === undefined ? "Unknown" : ready.status === "True" ? "Ready" : "NotReady";
  return spec?.unschedulable ? `${word},SchedulingDisabled` : word;
}

function nodeRoles({ metadata }: Node): string {
  const labels = metadata.labels ?? {};
  const roles = Object.keys(labels)
    .filter((key) => key.startsWith(ROLE_PREFIX) && key.length > ROLE_PREFIX.length)
    .map((key) => key.slice(ROLE_PREFIX.length));
  const legacy = labels["kubernetes.io/role"];
  if (legacy) roles.push(legacy);
  return orNone([...new Set(roles)].toSorted().join(","));
}

const address = (type: string) => (node: Node) =>
  orNone(node.status?.addresses?.find((entry) => entry.type === type)?.address);

export const nodePrinter = printer<Node>([
  NAME,
  text("Status", "Status of the node.", nodeStatus),
  text("Roles", "Roles of the node.", nodeRoles),
  AGE,
  text("Version", "Version of the node's agent.", ({ status }: Node) => status?.nodeInfo?.kubeletVersion ?? ""),
  wide(text("Internal-IP", "IP address in the cluster.", address("InternalIP"))),
  wide(text("External-IP", "IP address outside the cluster.", address("ExternalIP"))),
  wide(
    text("OS-Image", "Operating system of the node.", ({ status }: Node) => status?.nodeInfo?.osImage || "<unknown>"),
  ),
  wide(
    text(
      "Kernel-Version",
      "Kernel version of the node.",
      ({ status }: Node) => status?.nodeInfo?.kernelVersion || "<unknown>",
    ),
  ),
  wide(
    text("Container-Runtime", "Container runtime of the node.", ({ status }: Node) => {
      return status?.nodeInfo?.containerRuntimeVersion || "<unknown>";
    }),
  ),
]);

const firstSeen = (event: Event, now: number): string => humanAge(event.firstTimestamp ?? event.eventTime, now);

function lastSeen(event: Event, now: number): string {
  const last = event.series?.lastObservedTime ?? event.lastTimestamp;
  return last === undefined ? firstSeen(event, now) : humanAge(last, now);
}

function eventSource({ source, reportingComponent, reportingInstance }: Event): string {
  const component = source?.component || reportingComponent || "";
  const host = source?.host || reportingInstance || "";
  return host === "" ? component : `${component}, ${host}`;
}

export const eventPrinter = printer<Event>([
  text("Last Seen", "Time since the last occurrence.", lastSeen),
  text("Type", "Type of the event.", ({ type }: Event) => type ?? ""),
  text("Reason", "Reason in CamelCase.", ({ reason }: Event) => reason ?? ""),
  text("Object", "Object of the event.", ({ involvedObject: o }: Event) => {
    return `${(o.kind ?? "").toLowerCase()}/${o.name ?? ""}`;
  }),
  wide(text("Subobject", "Part of the object.", ({ involvedObject }: Event) => involvedObject.fieldPath ?? "")),
  wide(text("Source", "Component that reported the event.", eventSource)),
  text("Message", "Description of the event.", ({ message }: Event) => (message ?? "").trim()),
  wide(text("First Seen", "Time since the first occurrence.", firstSeen)),
  wide(text("Count", "Number of occurrences.", ({ series, count: n }: Event) => series?.count ?? n ?? 1)),
  wide({ ...text("Name", "Name of the event.", (event: Event) => event.metadata.name), format: "name" }),
]);

function sizeOf(map: object | undefined): number {
  return Object.keys(map ?? {}).length;
}
