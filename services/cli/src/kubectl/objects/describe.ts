import {
  type ConfigMap,
  type Container,
  type KubeObject,
  type Pod,
  type Probe,
  formatLabelSelector,
} from "@trireme/api";
import { printable } from "../../shared/colour.ts";
import { formatRows } from "./output.ts";
import type { Target } from "./resolve.ts";

/** A label with a value, one value per line, or nested fields. */
type Field = readonly [label: string, value: string | readonly Field[]];
type Json = Readonly<Record<string, unknown>>;

/** Annotation that holds a copy of the whole object, including Secret data. */
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";
/** Maps whose keys are chosen by users. */
const MAPS = new Set([
  "labels",
  "annotations",
  "matchLabels",
  "nodeSelector",
  "limits",
  "requests",
  "capacity",
  "allocatable",
  "hard",
  "used",
]);

/** Describes an object of any kind in the layout of `kubectl describe`. `summary` holds the cells of its table row. */
export function describeObject({ resource, object }: Target, summary: readonly Field[]): string {
  const { apiVersion: _apiVersion, kind: _kind, metadata, ...content } = object;
  const { name, namespace, labels = {}, annotations, ownerReferences, deletionTimestamp, finalizers } = metadata;
  const owner = ownerReferences?.find(({ controller }) => controller);
  const head = fieldsOf({
    name,
    namespace,
    kind: resource.kind,
    labels: pairs(labels) || "<none>",
    annotations: pairs({ ...annotations, [LAST_APPLIED]: undefined }) || "<none>",
    controlledBy: owner && `${owner.kind}/${owner.name}`,
    deletionTimestamp,
    finalizers,
  });
  const isData = resource.group === "" && ["Secret", "ConfigMap"].includes(resource.kind);
  const body = isData
    ? dataOf(object, resource.kind === "Secret")
    : fieldsOf(resource.kind === "Pod" ? podContent(object as Pod) : content);
  return printable(render([...head, ...summary.filter(([label]) => !isData || label !== "Data"), ...body], ""));
}

/** Formats a titled table. */
export function describeTable(title: string, rows: readonly (readonly string[])[]): string {
  return rows.length < 2 ? `${title}:  <none>\n` : `${title}:\n${formatRows(rows).replaceAll(/^(?=.)/gm, "  ")}`;
}

/** Shows only the sizes of secret and binary values. */
function dataOf(object: KubeObject, isSecret: boolean): Field[] {
  const { data = {}, binaryData = {} } = object as ConfigMap;
  const sizes = Object.entries(isSecret ? data : binaryData).map(([key, value]): Field => [
    key,
    `${Buffer.byteLength(value, "base64")} bytes`,
  ]);
  return [["Data", [...(isSecret ? [] : Object.entries(data)), ...sizes]]];
}

/** Puts the state of each container next to its specification. */
function podContent({ spec: { initContainers, containers, ...spec }, status = {} }: Pod): Json {
  const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  const withState = (container: Container): Json => {
    const { state, lastState, ready, restartCount } = statuses.find(({ name }) => name === container.name) ?? {};
    return { ...container, state, lastState, ready, restartCount };
  };
  const { message, conditions, qosClass } = status;
  return {
    message,
    "QoS Class": qosClass,
    initContainers: initContainers?.map(withState),
    containers: containers.map(withState),
    spec,
    conditions,
  };
}

function fieldsOf(object: Json): Field[] {
  return Object.entries(object).flatMap(([key, value]): Field[] => {
    const shown = valueOf(key, value);
    const label = /^[a-z]\w*$/.test(key)
      ? key[0]!.toUpperCase() + key.slice(1).replaceAll(/(?<=[a-z])(?=[A-Z])/g, " ")
      : key;
    if (key === "emptyDir" && shown.length === 0) return [[label, "{}"]];
    return shown.length === 0 || key.startsWith("terminationMessage") ? [] : [[label, shown]];
  });
}

function valueOf(key: string, value: unknown): Field[1] {
  if (typeof value !== "object" || value === null) return String(value ?? "");
  if (Array.isArray(value)) return listOf(key, value);
  if (key.endsWith("Probe") && "periodSeconds" in value) return formatProbe(value as Probe);
  if (key === "selector")
    return "matchLabels" in value || "matchExpressions" in value
      ? formatLabelSelector(value as object)
      : pairs(value, ",");
  return MAPS.has(key) ? pairs(value) : fieldsOf(value as Json);
}

function listOf(key: string, list: readonly unknown[]): Field[1] {
  if (list.some((item) => typeof item !== "object" || item === null)) return list.map(inline).join("\n");
  const items = list as readonly Json[];
  if (key === "conditions") {
    return items.map(({ type, status, reason, message }) => [
      String(type),
      [status, reason, message].filter(Boolean).join("  "),
    ]);
  }
  if (key === "env") return items.map(({ name, value = "", valueFrom }) => [String(name), inline(valueFrom ?? value)]);
  if (/containers$|^volumes$/i.test(key)) return items.map(({ name, ...rest }) => [String(name), fieldsOf(rest)]);
  return items.map((item) => pairs(item, " ")).join("\n");
}

function formatProbe({
  initialDelaySeconds = 0,
  timeoutSeconds,
  periodSeconds,
  successThreshold,
  failureThreshold,
  ...handler
}: Probe): string {
  const timing = `delay=${initialDelaySeconds}s timeout=${timeoutSeconds}s period=${periodSeconds}s`;
  return `${pairs(handler, " ")} ${timing} #success=${successThreshold} #failure=${failureThreshold}`;
}

function pairs(object: object, separator = "\n"): string {
  return Object.entries(object)
    .flatMap(([key, value]) => (value === undefined ? [] : [`${key}=${inline(value)}`]))
    .join(separator);
}

function inline(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(inline).join(" ")}]`;
  return typeof value === "object" && value !== null ? `{${pairs(value, " ")}}` : String(value);
}

function render(fields: readonly Field[], indent: string): string {
  const width = Math.max(0, ...fields.map(([label, value]) => (typeof value === "string" ? label.length + 3 : 0)));
  return fields
    .map(([label, value]) => {
      if (typeof value !== "string") return `${indent}${label}:\n${render(value, `${indent}  `)}`;
      return `${indent}${`${label}:`.padEnd(width)}${value.trimEnd().replaceAll("\n", `\n${indent}${" ".repeat(width)}`)}\n`;
    })
    .join("");
}
