import { BACKLOG_COMMAND, BACKUP_HOOKS } from "../../../../annotations.ts";
import { validateIp } from "../../../../behavior/ip.ts";
import { validateAnnotations, validateLabels, validateSelector } from "../../../../behavior/metadata.ts";
import { labelSelectorMatches } from "../../../../objects/selectors.ts";
import type { LabelSelector } from "../../../../schema/meta.ts";
import { isReservedHostPort } from "../../../../values/cluster-ports.ts";
import type { Problems } from "../../../../values/field-error.ts";
import { jsonEqual } from "../../../../values/json.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  labelValueProblems,
  qualifiedNameProblems,
} from "../../../../values/names.ts";
import { validateNodeAffinity } from "../../node-selector-validation.ts";
import type { Container } from "../container-schema.ts";
import type { Pod, PodSpec, PodTemplateSpec, Toleration } from "../schema.ts";
import { validateContainer } from "./container.ts";
import { validateReferences } from "./references.ts";
import { validateResizePolicy } from "./resize.ts";
import { validateContainerSecurity, validateSecurity } from "./security-context.ts";
import { validateTopology } from "./topology.ts";
import { validateVolumes } from "./volume.ts";

/** glibc and musl use at most this many name servers from resolv.conf. */
const MAX_NAMESERVERS = 3;

export function validatePod(pod: Pod, problems: Problems): void {
  // A template may omit the reference, for admission to add.
  for (const [index, { image }] of (pod.spec.volumes ?? []).entries()) {
    if (image && !image.reference) problems.required(`spec.volumes[${index}].image.reference`);
  }
  validatePodSpec(pod.spec, "spec", problems);
  validateSecurity(pod.spec, "spec", problems);
  validateStatusAddresses(pod, problems);
}

export function validatePodCreate(pod: Pod, problems: Problems): void {
  validateTopology(pod.spec, "spec", problems);
  if (pod.spec.ephemeralContainers?.length) {
    problems.forbidden("spec.ephemeralContainers", "cannot be set on create");
  }
  if (pod.spec.nodeName && pod.spec.schedulingGates?.length) {
    problems.forbidden("spec.nodeName", "cannot be set until all schedulingGates have been cleared");
  }
}

/** Validates the pod and host IPs in the status, which are used for endpoints, traffic rules and DNS records. */
function validateStatusAddresses({ status }: Pod, problems: Problems): void {
  for (const key of ["podIP", "hostIP"] as const) {
    if (status?.[key]) validateIp(status[key], `status.${key}`, problems);
  }
  for (const key of ["podIPs", "hostIPs"] as const) {
    for (const [index, { ip }] of (status?.[key] ?? []).entries()) {
      if (ip) validateIp(ip, `status.${key}[${index}].ip`, problems);
    }
  }
}

/** Validates the spec of a Pod or template. */
export function validatePodSpec(spec: PodSpec, path: string, problems: Problems): void {
  const volumes = validateVolumes(spec.volumes ?? [], `${path}.volumes`, problems);
  const hostNetwork = spec.hostNetwork === true;
  if (!spec.containers?.length) problems.required(`${path}.containers`);
  const names = new Set<string>();
  for (const list of ["containers", "initContainers"] as const) {
    for (const [index, container] of (spec[list] ?? []).entries()) {
      const at = `${path}.${list}[${index}]`;
      if (container.name && names.has(container.name)) problems.duplicate(`${at}.name`, container.name);
      names.add(container.name);
      validateContainer(container, at, { volumes, hostNetwork, init: list === "initContainers" }, problems);
      validateResizePolicy(container, spec, at, problems);
    }
  }
  validateHostPorts(spec, path, problems);
  const deadline = spec.activeDeadlineSeconds;
  if (deadline !== undefined && (deadline < 1 || deadline > 2 ** 31 - 1)) {
    problems.invalid(`${path}.activeDeadlineSeconds`, deadline, "must be between 1 and 2147483647, inclusive");
  }
  for (const key of ["nodeName", "serviceAccountName", "priorityClassName", "runtimeClassName"] as const) {
    if (spec[key]) problems.each(`${path}.${key}`, spec[key], dnsSubdomainProblems(spec[key]));
  }
  for (const key of ["hostname", "subdomain"] as const) {
    if (spec[key]) problems.each(`${path}.${key}`, spec[key], dnsLabelProblems(spec[key]));
  }
  validateLabels(spec.nodeSelector, `${path}.nodeSelector`, problems);
  validateTolerations(spec.tolerations, `${path}.tolerations`, problems);
  for (const [index, alias] of (spec.hostAliases ?? []).entries()) {
    const at = `${path}.hostAliases[${index}]`;
    if (alias.ip) validateIp(alias.ip, `${at}.ip`, problems);
    for (const [nameIndex, name] of (alias.hostnames ?? []).entries()) {
      problems.each(`${at}.hostnames[${nameIndex}]`, name, dnsSubdomainProblems(name));
    }
  }
  validateDns(spec, path, problems);
  const affinity = spec.affinity?.nodeAffinity;
  if (affinity) validateNodeAffinity(affinity, `${path}.affinity.nodeAffinity`, problems);
  validateReferences(spec, path, problems);
}

function validateHostPorts(spec: PodSpec, path: string, problems: Problems): void {
  const taken = new Set<string>();
  for (const list of ["containers", "initContainers"] as const) {
    for (const [index, container] of (spec[list] ?? []).entries()) {
      for (const [portIndex, { hostIP = "", hostPort, protocol = "TCP" }] of (container.ports ?? []).entries()) {
        if (!hostPort) continue;
        const at = `${path}.${list}[${index}].ports[${portIndex}].hostPort`;
        const key = `${hostIP}:${hostPort}/${protocol}`;
        if (list === "containers" && taken.has(key)) problems.duplicate(at, hostPort);
        taken.add(key);
        // hostNetwork pods are exempt: they bind the port directly, which simply fails if it is already in use.
        if (spec.hostNetwork !== true && isReservedHostPort(protocol, hostPort)) {
          problems.invalid(at, hostPort, `${protocol} port ${hostPort} of a node is reserved for the cluster itself`);
        }
      }
    }
  }
}

export function validateTolerations(
  tolerations: readonly Toleration[] | undefined,
  path: string,
  problems: Problems,
): void {
  for (const [index, toleration] of (tolerations ?? []).entries()) {
    validateToleration(toleration, `${path}[${index}]`, problems);
  }
}

function validateToleration(toleration: Toleration, path: string, problems: Problems): void {
  const { key, operator, value, effect, tolerationSeconds } = toleration;
  if (key) problems.each(`${path}.key`, key, qualifiedNameProblems(key));
  else if (operator !== "Exists") {
    problems.invalid(
      `${path}.operator`,
      operator ?? "",
      "operator must be Exists when `key` is empty, which means " + '"match all values and all keys"',
    );
  }
  if (operator === "Exists" && value) {
    problems.invalid(`${path}.operator`, value, "value must be empty when `operator` is 'Exists'");
  }
  if (value && (!operator || operator === "Equal")) problems.each(`${path}.operator`, value, labelValueProblems(value));
  if (tolerationSeconds !== undefined && effect !== "NoExecute") {
    problems.invalid(`${path}.effect`, effect ?? "", "effect must be 'NoExecute' when `tolerationSeconds` is set");
  }
}

function validateDns({ dnsConfig, dnsPolicy }: PodSpec, path: string, problems: Problems): void {
  const nameservers = dnsConfig?.nameservers ?? [];
  if (dnsPolicy === "None" && nameservers.length === 0) {
    problems.required(
      dnsConfig ? `${path}.dnsConfig.nameservers` : `${path}.dnsConfig`,
      "must provide at least one DNS nameserver when `dnsPolicy` is None",
    );
  }
  if (nameservers.length > MAX_NAMESERVERS) {
    problems.invalid(
      `${path}.dnsConfig.nameservers`,
      nameservers,
      `must not have more than ${MAX_NAMESERVERS} nameservers`,
    );
  }
  for (const [index, server] of nameservers.entries()) {
    validateIp(server, `${path}.dnsConfig.nameservers[${index}]`, problems);
  }
  for (const [index, search] of (dnsConfig?.searches ?? []).entries()) {
    // A trailing dot is allowed, and "." alone is the root domain.
    if (search === ".") continue;
    problems.each(`${path}.dnsConfig.searches[${index}]`, search, searchProblems(search.replace(/\.$/, "")));
  }
  for (const [index, { name, value }] of (dnsConfig?.options ?? []).entries()) {
    const at = `${path}.dnsConfig.options[${index}]`;
    if (!name) problems.required(at, "must not be empty");
    for (const [key, text] of Object.entries({ name, value })) {
      if (text && !/^[!-~]+$/.test(text)) {
        problems.invalid(`${at}.${key}`, text, "must consist of printable ASCII characters without spaces");
      }
    }
  }
}

/** Search domains may contain underscores, like SRV names. */
function searchProblems(search: string): string[] {
  return dnsSubdomainProblems(search.replaceAll(/(^|\.)_/g, "$1").replaceAll("_", "-"));
}

/** Validates a pod template. Workloads other than Jobs require the restart policy Always. */
export function validateTemplate(
  template: PodTemplateSpec,
  path: string,
  problems: Problems,
  restartPolicies: readonly string[] = ["Always"],
): void {
  validateLabels(template.metadata?.labels, `${path}.labels`, problems);
  validateAnnotations(template.metadata?.annotations, `${path}.annotations`, problems);
  validatePodSpec(template.spec, `${path}.spec`, problems);
  validateTopology(template.spec, `${path}.spec`, problems);
  validateSecurity(template.spec, `${path}.spec`, problems);
  if (template.spec.restartPolicy && !restartPolicies.includes(template.spec.restartPolicy)) {
    problems.notSupported(`${path}.spec.restartPolicy`, template.spec.restartPolicy, [...restartPolicies]);
  }
  if (!restartPolicies.includes("Never") && template.spec.activeDeadlineSeconds !== undefined) {
    problems.forbidden(`${path}.spec.activeDeadlineSeconds`, "activeDeadlineSeconds in a template is not supported");
  }
  if (template.spec.ephemeralContainers?.length) {
    problems.forbidden(`${path}.spec.ephemeralContainers`, "ephemeral containers not allowed in pod template");
  }
}

/** Validates a Pod update. Most of the spec is immutable. */
export function validatePodUpdate(pod: Pod, old: Pod, problems: Problems): void {
  for (const list of ["containers", "initContainers"] as const) {
    if ((pod.spec[list]?.length ?? 0) === (old.spec[list]?.length ?? 0)) continue;
    return problems.forbidden(`spec.${list}`, "pod updates may not add or remove containers");
  }
  validateEphemeral(pod.spec, old.spec, problems);
  // The cluster runs these commands, and the permission to patch a pod does not include that to exec.
  for (const key of [BACKLOG_COMMAND, ...Object.values(BACKUP_HOOKS)]) {
    if (pod.metadata.annotations?.[key] !== old.metadata.annotations?.[key])
      problems.forbidden(`metadata.annotations[${key}]`, "may not be added, changed or removed");
  }
  const kept = new Set((pod.spec.tolerations ?? []).map(tolerationKey));
  if ((old.spec.tolerations ?? []).some((toleration) => !kept.has(tolerationKey(toleration)))) {
    problems.forbidden("spec.tolerations", "existing toleration can not be modified except its tolerationSeconds");
  }
  const deadline = pod.spec.activeDeadlineSeconds;
  const oldDeadline = old.spec.activeDeadlineSeconds;
  if (oldDeadline !== undefined && (deadline === undefined || deadline > oldDeadline)) {
    problems.invalid("spec.activeDeadlineSeconds", deadline ?? null, "must be less than or equal to previous value");
  }
  const gates = new Set(old.spec.schedulingGates?.map(({ name }) => name));
  for (const [index, { name }] of (pod.spec.schedulingGates ?? []).entries()) {
    if (gates.has(name)) continue;
    problems.forbidden(
      `spec.schedulingGates[${index}].name`,
      `only deletion is allowed, but found new scheduling gate '${name}'`,
    );
  }
  // Entries may be added to `nodeSelector` while the pod has scheduling gates.
  const { nodeSelector } = pod.spec;
  const added = gates.size > 0 && nodeSelector && { nodeSelector: { ...nodeSelector, ...old.spec.nodeSelector } };
  const changed = firstDifference(comparable(pod.spec), comparable({ ...old.spec, ...added }), "spec");
  if (changed !== undefined) {
    problems.forbidden(
      "spec",
      "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`," +
        "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations)," +
        `\`spec.terminationGracePeriodSeconds\` (allow it to be set to 1 if it was previously negative): ${changed} differs`,
    );
  }
}

/** Fields that ephemeral containers cannot have. */
const NOT_EPHEMERAL = ["ports", "livenessProbe", "readinessProbe", "startupProbe", "lifecycle"] as const;

/** Validates ephemeral containers. They can be added, but not changed or removed. */
function validateEphemeral(spec: PodSpec, old: PodSpec, problems: Problems): void {
  const path = "spec.ephemeralContainers";
  const names = new Set([...spec.containers, ...(spec.initContainers ?? [])].map((container) => container.name));
  const existing = new Set(old.ephemeralContainers?.map((container) => container.name));
  const targets = new Set(spec.containers.map((container) => container.name));
  const volumes = new Set((spec.volumes ?? []).map((volume) => volume.name));
  for (const [index, container] of (spec.ephemeralContainers ?? []).entries()) {
    const at = `${path}[${index}]`;
    if (names.has(container.name)) problems.duplicate(`${at}.name`, container.name);
    names.add(container.name);
    validateContainer(container, at, { volumes, hostNetwork: spec.hostNetwork === true, init: false }, problems);
    if (!existing.has(container.name)) {
      validateContainerSecurity(container, spec, at, problems);
    }
    for (const field of NOT_EPHEMERAL) {
      const value = container[field];
      if (value === undefined || (Array.isArray(value) && value.length === 0)) continue;
      problems.forbidden(`${at}.${field}`, "cannot be set for an Ephemeral Container");
    }
    if (Object.keys(container.resources ?? {}).length > 0) {
      problems.forbidden(`${at}.resources`, "cannot be set for an Ephemeral Container");
    }
    if (container.targetContainerName && !targets.has(container.targetContainerName)) {
      problems.notFound(`${at}.targetContainerName`, container.targetContainerName);
    }
  }
  const byName = new Map((spec.ephemeralContainers ?? []).map((container) => [container.name, container]));
  for (const before of old.ephemeralContainers ?? []) {
    const now = byName.get(before.name);
    if (now === undefined)
      problems.forbidden(path, `existing ephemeral containers "${before.name}" may not be removed`);
    else if (!jsonEqual(now, before)) {
      problems.forbidden(path, `existing ephemeral containers "${before.name}" may not be changed`);
    }
  }
}

/** Returns a key that identifies a toleration, ignoring `tolerationSeconds`. */
function tolerationKey({ key, operator, value, effect }: Toleration): string {
  return JSON.stringify([key, operator, value, effect]);
}

/** Returns the spec without mutable fields. */
function comparable(spec: PodSpec): unknown {
  const withoutImage = (list: Container[] | undefined) => list?.map((container) => ({ ...container, image: "" }));
  const copy: PodSpec = { ...spec, containers: withoutImage(spec.containers)! };
  const init = withoutImage(spec.initContainers);
  if (init !== undefined) copy.initContainers = init;
  for (const key of ["activeDeadlineSeconds", "tolerations", "ephemeralContainers", "schedulingGates"] as const)
    delete copy[key];
  return copy;
}

/** Returns the path of the first difference between two JSON values. */
function firstDifference(a: unknown, b: unknown, path: string): string | undefined {
  if (jsonEqual(a ?? null, b ?? null)) return undefined;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return path;
  if (Array.isArray(a) !== Array.isArray(b)) return path;
  for (const key of new Set([...Object.keys(a), ...Object.keys(b)])) {
    const at = Array.isArray(a) ? `${path}[${key}]` : `${path}.${key}`;
    const found = firstDifference((a as never)[key], (b as never)[key], at);
    if (found !== undefined) return found;
  }
  return path;
}

/** Checks that the selector is not empty and matches the template. */
export function validateSelectorAndTemplate(
  selector: LabelSelector | undefined,
  template: PodTemplateSpec | undefined,
  problems: Problems,
  restartPolicies?: readonly string[],
): void {
  const labels = template?.metadata?.labels ?? {};
  if (selector !== undefined) validateSelector(selector, "spec.selector", problems);
  if (selector !== undefined && problems.has("spec.selector")) {
    problems.invalid("spec.selector", selector, "invalid label selector");
  } else if (selector === undefined || !labelSelectorMatches(selector, labels)) {
    problems.invalid("spec.template.metadata.labels", labels, "`selector` does not match template `labels`");
  } else if (Object.keys(selector.matchLabels ?? {}).length + (selector.matchExpressions?.length ?? 0) === 0) {
    problems.invalid("spec.selector", selector, "empty selector is invalid for deployment");
  }
  if (template !== undefined) validateTemplate(template, "spec.template", problems, restartPolicies);
}
