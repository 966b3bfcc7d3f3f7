import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, formatLabels, printer, text, wide } from "../../behavior/column.ts";
import { ageCell } from "../../values/age.ts";
import { fromBase64, toBase64 } from "../../values/base64.ts";
import { defaultPodSpec } from "./pods/defaults.ts";
import { REPLICAS, TEMPLATE, containersOf } from "./pods/template-columns.ts";
import { podWarnings, workloadWarnings } from "./pods/warnings.ts";
import {
  COMPONENTSTATUSES,
  CONFIGMAPS,
  EVENTS,
  NAMESPACES,
  PODTEMPLATES,
  REPLICATIONCONTROLLERS,
  SECRETS,
  SERVICEACCOUNTS,
} from "./resources.ts";
import type {
  ComponentStatus,
  ConfigMap,
  Event,
  Namespace,
  PodTemplate,
  ReplicationController,
  Secret,
  ServiceAccount,
} from "./schema.ts";
import {
  validateConfigMap,
  validateConfigUpdate,
  validateEvent,
  validateEventUpdate,
  validateNamespace,
  validatePodTemplate,
  validateReplicationController,
  validateSecret,
  validateSecretUpdate,
} from "./validation.ts";

/** The selector and the object's labels default to the pod template's labels. */
function defaultReplicationController({ metadata, spec }: ReplicationController): void {
  if (!spec) return;
  const labels = spec.template?.metadata?.labels;
  if (labels !== undefined) {
    if (Object.keys(spec.selector ?? {}).length === 0) spec.selector = { ...labels };
    if (Object.keys(metadata.labels ?? {}).length === 0) metadata.labels = { ...labels };
  }
  spec.replicas ??= 1;
  if (spec.template?.spec) defaultPodSpec(spec.template.spec);
}

function defaultNamespace(namespace: Namespace): void {
  if (!namespace.metadata.name) return;
  const labels = (namespace.metadata.labels ??= {});
  labels["kubernetes.io/metadata.name"] = namespace.metadata.name;
}

function defaultSecret(secret: Secret): void {
  if (!secret.type) secret.type = "Opaque";
  if (secret.stringData === undefined) return;
  const encoder = new TextEncoder();
  const data = (secret.data ??= {});
  for (const [key, text] of Object.entries(secret.stringData)) data[key] = toBase64(encoder.encode(text));
  delete secret.stringData;
}

/** Only the name of a reference to a Secret is stored. */
function defaultServiceAccount(account: ServiceAccount): void {
  if (account.secrets) account.secrets = account.secrets.map(({ name }) => (name === undefined ? {} : { name }));
}

function defaultPodTemplate({ template }: PodTemplate): void {
  if (template?.spec) defaultPodSpec(template.spec);
}

function* secretWarnings({ type, data = {} }: Secret): Generator<string> {
  if (type !== "kubernetes.io/tls") return;
  for (const [key, input] of Object.entries({ "tls.crt": "certificate", "tls.key": "key" })) {
    if (new TextDecoder().decode(fromBase64(data[key] ?? "")).includes("-----BEGIN ")) continue;
    yield `tls: failed to find any PEM data in ${input} input`;
    return;
  }
}

const componentStatusPrinter = printer<ComponentStatus>([
  NAME,
  text("Status", "Health of the component.", ({ conditions }) =>
    conditions?.[0]?.status === "True" ? "Healthy" : "Unhealthy",
  ),
  text("Message", "Result of the health check.", ({ conditions }) => conditions?.[0]?.message ?? ""),
  text("Error", "Error from the health check.", ({ conditions }) => conditions?.[0]?.error ?? ""),
]);

const namespacePrinter = printer<Namespace>([
  NAME,
  text("Status", "Phase of the namespace.", ({ status }: Namespace) => status?.phase ?? ""),
  AGE,
]);

const configMapPrinter = printer<ConfigMap>([
  NAME,
  text("Data", "Number of entries.", ({ data, binaryData }: ConfigMap) => sizeOf(data) + sizeOf(binaryData)),
  AGE,
]);

/** Prints Secrets without revealing their values or value sizes. */
const secretPrinter = printer<Secret>([
  NAME,
  text("Type", "Type of the Secret.", ({ type }: Secret) => type ?? "Opaque"),
  text("Data", "Number of entries.", ({ data }: Secret) => sizeOf(data)),
  AGE,
]);

const serviceAccountPrinter = printer<ServiceAccount>([
  NAME,
  text("Secrets", "Number of secrets.", ({ secrets }: ServiceAccount) => secrets?.length ?? 0),
  AGE,
]);

const firstSeen = (event: Event) => ageCell(event.firstTimestamp ?? event.eventTime);

function lastSeen(event: Event) {
  const last = event.series?.lastObservedTime ?? event.lastTimestamp;
  return last === undefined ? firstSeen(event) : ageCell(last);
}

function eventSource({ source, reportingComponent, reportingInstance }: Event): string {
  const component = source?.component || reportingComponent || "";
  const host = source?.host || reportingInstance || "";
  return host === "" ? component : `${component}, ${host}`;
}

const eventPrinter = printer<Event>([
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

const replicationControllerPrinter = printer<ReplicationController>([
  ...REPLICAS,
  ...TEMPLATE.slice(0, 2),
  wide(text("Selector", "Selector of the Pods.", ({ spec }: ReplicationController) => formatLabels(spec.selector))),
]);

const podTemplatePrinter = printer<PodTemplate>([
  NAME,
  text("Containers", "Names of the containers.", ({ template }: PodTemplate) => containersOf(template, "name")),
  text("Images", "Images of the containers.", ({ template }: PodTemplate) => containersOf(template, "image")),
  text("Pod Labels", "Labels of the Pods.", ({ template }: PodTemplate) => formatLabels(template?.metadata?.labels)),
]);

export const CORE_BEHAVIORS = [
  behavior(NAMESPACES, { defaults: defaultNamespace, validate: validateNamespace, printer: namespacePrinter }),
  behavior(CONFIGMAPS, {
    validate: validateConfigMap,
    validateUpdate: validateConfigUpdate,
    printer: configMapPrinter,
  }),
  behavior(SECRETS, {
    defaults: defaultSecret,
    validate: validateSecret,
    validateUpdate: validateSecretUpdate,
    warnings: secretWarnings,
    printer: secretPrinter,
  }),
  behavior(SERVICEACCOUNTS, { defaults: defaultServiceAccount, printer: serviceAccountPrinter }),
  behavior(EVENTS, { validate: validateEvent, validateUpdate: validateEventUpdate, printer: eventPrinter }),
  behavior(REPLICATIONCONTROLLERS, {
    defaults: defaultReplicationController,
    validate: validateReplicationController,
    warnings: workloadWarnings,
    printer: replicationControllerPrinter,
  }),
  behavior(PODTEMPLATES, {
    defaults: defaultPodTemplate,
    validate: validatePodTemplate,
    warnings: ({ template }) => (template ? podWarnings(template, "template.") : []),
    printer: podTemplatePrinter,
  }),
  behavior(COMPONENTSTATUSES, { printer: componentStatusPrinter }),
];
