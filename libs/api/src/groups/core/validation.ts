import { ownValue } from "@trireme/base";
import { finalizerProblems, immutable, validateLabels } from "../../behavior/metadata.ts";
import { notNegative } from "../../behavior/numbers.ts";
import { labelSelectorMatches } from "../../objects/selectors.ts";
import { fromBase64 } from "../../values/base64.ts";
import type { Problems } from "../../values/field-error.ts";
import { jsonEqual } from "../../values/json.ts";
import { configKeyProblems, qualifiedNameProblems } from "../../values/names.ts";
import { validateTemplate } from "./pods/validation/pod.ts";
import type { ConfigMap, Event, Namespace, PodTemplate, ReplicationController, Secret } from "./schema.ts";

/** Maximum data size of a ConfigMap or Secret: 1 MiB, as in Kubernetes. */
const CONFIG_BYTES = 1024 * 1024;
/** Maximum message size for Events that set `eventTime`, as in Kubernetes. */
const EVENT_MESSAGE_BYTES = 1024;
const EVENT_WORD_BYTES = 128;

export function validateConfigMap({ data = {}, binaryData = {} }: ConfigMap, problems: Problems): void {
  // Encode all values in one call: the per-call overhead dominates for short values.
  let size = new TextEncoder().encode(Object.values(data).join("")).length;
  for (const key of Object.keys(data)) {
    problems.each(`data[${key}]`, key, configKeyProblems(key));
    if (Object.hasOwn(binaryData, key)) {
      problems.invalid(`data[${key}]`, key, "duplicate of key present in binaryData");
    }
  }
  for (const [key, value] of Object.entries(binaryData)) {
    problems.each(`binaryData[${key}]`, key, configKeyProblems(key));
    size += decodedLength(value);
  }
  if (size > CONFIG_BYTES) problems.tooLong("data", CONFIG_BYTES);
}

/** Required keys of built-in Secret types. */
const SECRET_KEYS: Readonly<Record<string, readonly string[]>> = {
  "kubernetes.io/tls": ["tls.crt", "tls.key"],
  "kubernetes.io/ssh-auth": ["ssh-privatekey"],
  "kubernetes.io/dockerconfigjson": [".dockerconfigjson"],
  "kubernetes.io/dockercfg": [".dockercfg"],
};

/** Validates a Secret. Errors never contain its values. */
export function validateSecret({ data = {}, type = "Opaque", metadata }: Secret, problems: Problems): void {
  let size = 0;
  for (const [key, value] of Object.entries(data)) {
    problems.each(`data[${key}]`, key, configKeyProblems(key));
    size += decodedLength(value);
  }
  if (size > CONFIG_BYTES) problems.tooLong("data", CONFIG_BYTES);
  for (const key of ownValue(SECRET_KEYS, type) ?? []) if (!Object.hasOwn(data, key)) problems.required(`data[${key}]`);
  const dockerConfig = data[".dockerconfigjson"];
  if (type === "kubernetes.io/dockerconfigjson" && dockerConfig !== undefined && !isJson(dockerConfig)) {
    problems.invalid("data[.dockerconfigjson]", "<secret contents redacted>", "must be valid JSON");
  }
  if (type === "kubernetes.io/basic-auth" && data["username"] === undefined && data["password"] === undefined) {
    problems.required("data[username]");
    problems.required("data[password]");
  }
  const account = "kubernetes.io/service-account.name";
  if (type === "kubernetes.io/service-account-token" && !metadata.annotations?.[account]) {
    problems.required(`metadata.annotations[${account}]`);
  }
}

function decodedLength(base64: string): number {
  return Math.floor((base64.length * 3) / 4) - (base64.endsWith("==") ? 2 : base64.endsWith("=") ? 1 : 0);
}

function isJson(base64: string): boolean {
  try {
    JSON.parse(new TextDecoder().decode(fromBase64(base64)));
    return true;
  } catch {
    return false;
  }
}

/** Rejects changes to immutable ConfigMaps and Secrets. */
export function validateConfigUpdate(object: ConfigMap | Secret, old: ConfigMap | Secret, problems: Problems): void {
  if (old.immutable !== true) return;
  if (object.immutable !== true) problems.forbidden("immutable", "field is immutable when `immutable` is set");
  for (const key of ["data", "binaryData"] as const) {
    const now = (object as ConfigMap)[key] ?? {};
    const before = (old as ConfigMap)[key] ?? {};
    if (!jsonEqual(now, before)) problems.forbidden(key, "field is immutable when `immutable` is set");
  }
}

export function validateSecretUpdate(secret: Secret, old: Secret, problems: Problems): void {
  immutable("type", secret.type, old.type, problems);
  validateConfigUpdate(secret, old, problems);
}

export function validateNamespace({ spec }: Namespace, problems: Problems): void {
  for (const [index, finalizer] of (spec?.finalizers ?? []).entries()) {
    problems.each(`spec.finalizers[${index}]`, finalizer, finalizerProblems(finalizer));
  }
}

/** Validates an Event. Without `eventTime`, it must be in the namespace of its involved object. */
export function validateEvent(event: Event, problems: Problems): void {
  const { metadata, involvedObject, eventTime, message = "", reportingComponent } = event;
  const about = involvedObject?.namespace;
  if (about && about !== metadata.namespace && eventTime === undefined) {
    problems.invalid("involvedObject.namespace", about, "does not match event.namespace");
  }
  // Events about cluster-scoped objects must be in `default` or `kube-system`.
  if (!about && metadata.namespace !== "default" && metadata.namespace !== "kube-system") {
    problems.invalid("involvedObject.namespace", "", "does not match event.namespace");
  }
  if (eventTime === undefined) return;
  if (message.length > EVENT_MESSAGE_BYTES) problems.tooLong("message", EVENT_MESSAGE_BYTES);
  for (const key of ["reportingComponent", "reportingInstance", "action", "reason"] as const) {
    if (!event[key]) problems.required(key);
    else if (key !== "reportingComponent" && event[key].length > EVENT_WORD_BYTES)
      problems.tooLong(key, EVENT_WORD_BYTES);
  }
  if (reportingComponent) {
    problems.each("reportingComponent", reportingComponent, qualifiedNameProblems(reportingComponent));
  }
}

const EVENT_IMMUTABLE = [
  ...(["involvedObject", "related", "reason", "message", "type", "action", "eventTime"] as const),
  ...(["reportingComponent", "reportingInstance"] as const),
];

/** An Event with `eventTime`, as written by clients of `events.k8s.io`, records repetitions only in `series`. */
export function validateEventUpdate(event: Event, old: Event, problems: Problems): void {
  if (old.eventTime !== undefined) for (const key of EVENT_IMMUTABLE) immutable(key, event[key], old[key], problems);
}

export function validateReplicationController({ spec }: ReplicationController, problems: Problems): void {
  if (spec === undefined) return;
  notNegative(spec.replicas, "spec.replicas", problems);
  notNegative(spec.minReadySeconds, "spec.minReadySeconds", problems);
  validateLabels(spec.selector, "spec.selector", problems);
  const { selector = {}, template } = spec;
  if (Object.keys(selector).length === 0) problems.required("spec.selector");
  if (template === undefined) {
    problems.required("spec.template");
    return;
  }
  const labels = template.metadata?.labels ?? {};
  if (!labelSelectorMatches({ matchLabels: selector }, labels)) {
    problems.invalid("spec.template.metadata.labels", labels, "`selector` does not match template `labels`");
  }
  validateTemplate(template, "spec.template", problems);
}

/** Validates a PodTemplate. Any restart policy is allowed, since the template may be used for Jobs. */
export function validatePodTemplate({ template }: PodTemplate, problems: Problems): void {
  if (template === undefined) problems.required("template.spec.containers");
  else validateTemplate(template, "template", problems, ["Always", "OnFailure", "Never"]);
}
