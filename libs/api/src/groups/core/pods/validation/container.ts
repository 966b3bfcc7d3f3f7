import { ownValue } from "@trireme/base";
import { validateIp } from "../../../../behavior/ip.ts";
import type { Problems } from "../../../../values/field-error.ts";
import {
  configKeyProblems,
  dnsLabelProblems,
  dnsSubdomainProblems,
  envNameProblems,
  portNameProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from "../../../../values/names.ts";
import { parseQuantity } from "../../../../values/quantity.ts";
import type { ObjectFieldSelector, ResourceFieldSelector, ResourceRequirements } from "../../reference-schema.ts";
import type { Container, EnvVarSource, LifecycleHandler, Probe } from "../container-schema.ts";

/** Pod-level context needed to validate a container. */
export interface ContainerContext {
  readonly volumes: ReadonlySet<string>;
  readonly hostNetwork: boolean;
  /** Whether this is an init container. If so, probes and lifecycle hooks require restartPolicy Always (a sidecar). */
  readonly init: boolean;
}

const RESTART_POLICIES = ["Always", "Never", "OnFailure"];

export function validateContainer(c: Container, path: string, context: ContainerContext, problems: Problems): void {
  if (c.name) problems.each(`${path}.name`, c.name, dnsLabelProblems(c.name));
  if (!c.image) problems.required(`${path}.image`);
  else if (c.image !== c.image.trim()) {
    problems.invalid(`${path}.image`, c.image, "must not have leading or trailing whitespace");
  }
  validatePorts(c, path, context, problems);
  validateEnv(c, path, problems);
  validateMounts(c, path, context, problems);
  validateResources(c.resources, `${path}.resources`, problems);
  validateProbes(c, path, context, problems);
  validateRestarts(c, path, problems);
  const security = c.securityContext;
  for (const key of ["runAsUser", "runAsGroup"] as const) {
    validateId(security?.[key], `${path}.securityContext.${key}`, problems);
  }
  if (security?.allowPrivilegeEscalation === false && security.privileged) {
    problems.invalid(
      `${path}.securityContext`,
      { allowPrivilegeEscalation: false, privileged: true },
      "cannot set `allowPrivilegeEscalation` to false and `privileged` to true",
    );
  }
}

function validateRestarts(
  { restartPolicy, restartPolicyRules = [] }: Container,
  path: string,
  problems: Problems,
): void {
  if (restartPolicy !== undefined && !RESTART_POLICIES.includes(restartPolicy)) {
    problems.notSupported(`${path}.restartPolicy`, restartPolicy, RESTART_POLICIES);
  }
  if (restartPolicy === undefined && restartPolicyRules.length > 0) {
    problems.required(`${path}.restartPolicy`, "must specify restartPolicy when restart rules are used");
  }
  for (const [index, { exitCodes }] of restartPolicyRules.entries()) {
    if (exitCodes === undefined) problems.required(`${path}.restartPolicyRules[${index}].exitCodes`);
  }
}

function validatePorts(c: Container, path: string, context: ContainerContext, problems: Problems): void {
  const names = new Set<string>();
  for (const [index, port] of (c.ports ?? []).entries()) {
    const at = `${path}.ports[${index}]`;
    if (port.name) {
      problems.each(`${at}.name`, port.name, portNameProblems(port.name));
      if (names.has(port.name)) problems.duplicate(`${at}.name`, port.name);
      names.add(port.name);
    }
    if (port.containerPort === 0) problems.required(`${at}.containerPort`);
    else if (port.containerPort !== undefined) {
      problems.each(`${at}.containerPort`, port.containerPort, portNumberProblems(port.containerPort));
    }
    if (port.hostPort) {
      problems.each(`${at}.hostPort`, port.hostPort, portNumberProblems(port.hostPort));
      if (context.hostNetwork && port.hostPort !== port.containerPort) {
        problems.invalid(`${at}.hostPort`, port.hostPort, "must match `containerPort` when `hostNetwork` is true");
      }
    }
    if (port.hostIP) validateIp(port.hostIP, `${at}.hostIP`, problems);
  }
}

function validateEnv(c: Container, path: string, problems: Problems): void {
  for (const [index, env] of (c.env ?? []).entries()) {
    const at = `${path}.env[${index}]`;
    if (env.name) problems.each(`${at}.name`, env.name, envNameProblems(env.name));
    if (env.valueFrom === undefined) continue;
    const sources = Object.keys(env.valueFrom).length;
    if (sources === 0) {
      problems.invalid(
        `${at}.valueFrom`,
        "",
        "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef` or `secretKeyRef`",
      );
    }
    if (env.value) problems.invalid(`${at}.valueFrom`, "", "may not be specified when `value` is not empty");
    else if (sources > 1)
      problems.invalid(`${at}.valueFrom`, "", "may not have more than one field specified at a time");
    validateEnvFields(env.valueFrom, `${at}.valueFrom`, problems);
    for (const key of ["configMapKeyRef", "secretKeyRef"] as const) {
      const selector = env.valueFrom[key];
      if (selector === undefined) continue;
      validateObjectName(selector.name, `${at}.valueFrom.${key}.name`, problems);
      if (selector.key) problems.each(`${at}.valueFrom.${key}.key`, selector.key, configKeyProblems(selector.key));
    }
  }
  for (const [index, from] of (c.envFrom ?? []).entries()) {
    const at = `${path}.envFrom[${index}]`;
    const sources = [from.configMapRef, from.secretRef].filter((source) => source !== undefined).length;
    if (sources === 0) problems.invalid(`${path}.envFrom`, "", "must specify one of: `configMapRef` or `secretRef`");
    if (sources > 1) problems.invalid(`${path}.envFrom`, "", "may not have more than one field specified at a time");
    if (from.prefix) problems.each(`${at}.prefix`, from.prefix, envNameProblems(from.prefix));
    for (const key of ["configMapRef", "secretRef"] as const) {
      if (from[key]) validateObjectName(from[key].name?.replace(/-$/, "a"), `${at}.${key}.name`, problems);
    }
  }
}

function validateObjectName(name: string | undefined, path: string, problems: Problems): void {
  if (name) problems.each(path, name, dnsSubdomainProblems(name));
  else problems.required(path);
}

/** Pod fields that an environment variable can reference with `fieldRef`. */
const ENV_FIELDS = [
  "metadata.name",
  "metadata.namespace",
  "metadata.uid",
  "spec.nodeName",
  "spec.serviceAccountName",
  "status.hostIP",
  "status.hostIPs",
  "status.podIP",
  "status.podIPs",
];
const ENV_RESOURCES = ["cpu", "memory", "ephemeral-storage"].flatMap((name) => [`limits.${name}`, `requests.${name}`]);

const BYTE_DIVISORS = ["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"];

function validateEnvFields({ fieldRef, resourceFieldRef }: EnvVarSource, path: string, problems: Problems): void {
  if (fieldRef) validateFieldRef(fieldRef, ENV_FIELDS, `${path}.fieldRef`, problems);
  if (resourceFieldRef) validateResourceRef(resourceFieldRef, `${path}.resourceFieldRef`, problems);
}

/** Validates a downward API reference to one of the `supported` fields, or to one label or annotation. */
export function validateFieldRef(
  { apiVersion = "v1", fieldPath }: ObjectFieldSelector,
  supported: readonly string[],
  path: string,
  problems: Problems,
): void {
  if (!fieldPath) return;
  const [, map, key] = /^metadata\.(labels|annotations)\['(.*)'\]$/s.exec(fieldPath) ?? [];
  if (apiVersion !== "v1") {
    problems.invalid(
      `${path}.fieldPath`,
      fieldPath,
      `error converting fieldPath: unsupported pod version: ${apiVersion}`,
    );
  } else if (key !== undefined) {
    problems.each(path, key, qualifiedNameProblems(map === "labels" ? key : key.toLowerCase()));
  } else if (!supported.includes(fieldPath)) problems.notSupported(`${path}.fieldPath`, fieldPath, supported);
}

/** Validates a downward API reference to a request or limit. */
export function validateResourceRef(
  { resource, divisor = "0" }: ResourceFieldSelector,
  path: string,
  problems: Problems,
): void {
  if (!resource) return;
  if (!ENV_RESOURCES.includes(resource) && !/^(?:limits|requests)\.hugepages-/.test(resource)) {
    return problems.notSupported(`${path}.resource`, resource, ENV_RESOURCES);
  }
  const divisors = resource.endsWith(".cpu") ? ["1m", "1"] : BYTE_DIVISORS;
  if (divisor !== "0" && !divisors.includes(divisor)) problems.notSupported(`${path}.divisor`, divisor, divisors);
}

function validateMounts(c: Container, path: string, context: ContainerContext, problems: Problems): void {
  const paths = new Set<string>();
  for (const [index, mount] of (c.volumeMounts ?? []).entries()) {
    const at = `${path}.volumeMounts[${index}]`;
    if (mount.name && !context.volumes.has(mount.name)) problems.notFound(`${at}.name`, mount.name);
    if (mount.mountPath && paths.has(mount.mountPath)) {
      problems.invalid(`${at}.mountPath`, mount.mountPath, "must be unique");
    }
    paths.add(mount.mountPath);
    if (mount.subPath && mount.subPathExpr) {
      problems.invalid(`${at}.subPathExpr`, mount.subPathExpr, "subPathExpr and subPath are mutually exclusive");
    }
    for (const key of ["subPath", "subPathExpr"] as const) {
      const value = mount[key];
      if (value) validateRelativePath(value, `${path}.volumeMounts.${key}`, problems);
    }
    const { mountPropagation = "None", recursiveReadOnly = "Disabled" } = mount;
    if (mountPropagation === "Bidirectional" && !c.securityContext?.privileged) {
      const detail = "Bidirectional mount propagation is available only to privileged containers";
      problems.forbidden(`${path}.volumeMounts.mountPropagation`, detail);
    }
    if (recursiveReadOnly !== "Disabled" && (!mount.readOnly || mountPropagation !== "None")) {
      const detail = "may only be specified when readOnly is true and mountPropagation is None or not specified";
      problems.forbidden(`${path}.volumeMounts.recursiveReadOnly`, detail);
    }
  }
  const names = new Set(c.volumeMounts?.map(({ name }) => name));
  for (const [index, { name, devicePath }] of (c.volumeDevices ?? []).entries()) {
    const at = `${path}.volumeDevices[${index}]`;
    if (name && !context.volumes.has(name)) problems.notFound(`${at}.name`, name);
    if (names.has(name)) problems.invalid(`${at}.name`, name, "must be unique among volumeMounts and volumeDevices");
    if (paths.has(devicePath)) {
      problems.invalid(`${at}.devicePath`, devicePath, "must be unique among volumeMounts and volumeDevices");
    }
    if (devicePath.split("/").includes("..")) problems.invalid(`${at}.devicePath`, devicePath, "must not contain '..'");
    names.add(name);
    paths.add(devicePath);
  }
}

/** Maximum path length on Linux, in bytes. */
const PATH_MAX = 4096;

/** Validates that a path is relative and cannot escape its mount point. */
export function validateRelativePath(value: string, path: string, problems: Problems): void {
  if (value.length >= PATH_MAX) problems.tooLong(path, PATH_MAX - 1);
  if (value.startsWith("/")) problems.invalid(path, value, "must be a relative path");
  if (value.split("/").includes("..")) problems.invalid(path, value, "must not contain '..'");
}

/** Maximum UID or GID, as in Kubernetes. */
const MAX_ID = 2 ** 31 - 1;

/** Validates a user or group id. */
export function validateId(id: number | undefined, path: string, problems: Problems): void {
  if (id !== undefined && (id < 0 || id > MAX_ID)) {
    problems.invalid(path, id, `must be between 0 and ${MAX_ID}, inclusive`);
  }
}

const STANDARD_RESOURCES = new Set(["cpu", "memory", "ephemeral-storage"]);

export function validateResources(resources: ResourceRequirements | undefined, path: string, problems: Problems): void {
  const { limits = {}, requests = {} } = resources ?? {};
  for (const [part, amounts] of Object.entries({ limits, requests })) {
    for (const [name, amount] of Object.entries(amounts)) {
      const at = `${path}.${part}[${name}]`;
      problems.each(at, name, qualifiedNameProblems(name));
      if (!name.includes("/") && !STANDARD_RESOURCES.has(name) && !isHugePages(name)) {
        problems.invalid(at, name, "must be a standard resource for containers");
      }
      const { nanos } = parseQuantity(amount);
      if (nanos < 0n) problems.invalid(at, amount, "must be greater than or equal to 0");
      if (isExtended(name) && nanos % 1_000_000_000n !== 0n) problems.invalid(at, amount, "must be an integer");
    }
  }
  for (const [name, request] of Object.entries(requests)) {
    const limit = ownValue(limits, name);
    const isExact = isExtended(name) || isHugePages(name);
    if (limit === undefined) {
      if (isExact) problems.required(`${path}.limits`, "Limit must be set for non overcommitable resources");
      continue;
    }
    const order = parseQuantity(request).cmp(parseQuantity(limit));
    if (order > 0 || (isExact && order < 0)) {
      const relation = isExact ? "equal to" : "less than or equal to";
      problems.invalid(`${path}.requests`, request, `must be ${relation} ${name} limit of ${limit}`);
    }
  }
  const names = Object.keys({ ...limits, ...requests });
  if (names.some(isHugePages) && !names.includes("cpu") && !names.includes("memory")) {
    problems.forbidden(path, "HugePages require cpu or memory");
  }
}

const isHugePages = (name: string): boolean => name.startsWith("hugepages-");
const isExtended = (name: string): boolean => name.includes("/") && !name.includes("kubernetes.io/");

const SIDECARS_ONLY = "may not be set for init containers without restartPolicy=Always";

function validateProbes(c: Container, path: string, context: ContainerContext, problems: Problems): void {
  const sidecar = context.init && c.restartPolicy === "Always";
  for (const name of ["livenessProbe", "readinessProbe", "startupProbe"] as const) {
    const probe = c[name];
    if (probe === undefined) continue;
    const at = `${path}.${name}`;
    if (context.init && !sidecar) {
      problems.forbidden(at, SIDECARS_ONLY);
      continue;
    }
    validateProbe(probe, at, problems);
    const grace = probe.terminationGracePeriodSeconds;
    if (name === "readinessProbe" && grace !== undefined) {
      problems.invalid(`${at}.terminationGracePeriodSeconds`, grace, "must not be set for readinessProbes");
    }
    if (name !== "readinessProbe" && (probe.successThreshold ?? 1) !== 1) {
      problems.invalid(`${at}.successThreshold`, probe.successThreshold, "must be 1");
    }
  }
  if (c.lifecycle && context.init && !sidecar) return problems.forbidden(`${path}.lifecycle`, SIDECARS_ONLY);
  for (const name of ["postStart", "preStop"] as const) {
    const handler = c.lifecycle?.[name];
    if (handler) validateHandler(handler, `${path}.lifecycle.${name}`, problems);
  }
}

function validateProbe(probe: Probe, path: string, problems: Problems): void {
  validateHandler(probe, path, problems);
  const numbers = ["initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"];
  for (const key of numbers as (keyof Probe)[]) {
    const value = probe[key];
    if (typeof value === "number" && value < 0) {
      problems.invalid(`${path}.${key}`, value, "must be greater than or equal to 0");
    }
  }
  const grace = probe.terminationGracePeriodSeconds;
  if (grace !== undefined && grace < 1) {
    problems.invalid(`${path}.terminationGracePeriodSeconds`, grace, "must be greater than 0");
  }
}

function validateHandler(handler: LifecycleHandler | Probe, path: string, problems: Problems): void {
  const kinds = ["exec", "httpGet", "tcpSocket", "grpc", "sleep"].filter((kind) => Object.hasOwn(handler, kind));
  if (kinds.length === 0) problems.required(path, "must specify a handler type");
  for (const kind of kinds.slice(1)) problems.forbidden(`${path}.${kind}`, "may not specify more than 1 handler type");
  if (kinds.length > 1) return;
  if (handler.exec && !handler.exec.command?.length) problems.required(`${path}.exec.command`);
  for (const kind of ["httpGet", "tcpSocket"] as const) {
    const port = handler[kind]?.port;
    if (typeof port === "number") problems.each(`${path}.${kind}.port`, port, portNumberProblems(port));
    else if (port) problems.each(`${path}.${kind}.port`, port, portNameProblems(port));
  }
  for (const { name } of handler.httpGet?.httpHeaders ?? []) {
    if (/^[-A-Za-z0-9]*$/.test(name)) continue;
    const detail = "a valid HTTP header must consist of alphanumeric characters or '-'";
    problems.invalid(`${path}.httpGet.httpHeaders`, name, detail);
  }
  if ("grpc" in handler && handler.grpc) {
    problems.each(`${path}.grpc.port`, handler.grpc.port, portNumberProblems(handler.grpc.port));
  }
}
