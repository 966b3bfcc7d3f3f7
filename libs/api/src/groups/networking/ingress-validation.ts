import { isIp } from "../../behavior/ip.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { canonicalHost } from "../../values/host-name.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  pathSegmentProblems,
  portNameProblems,
  portNumberProblems,
  wildcardSubdomainProblems,
} from "../../values/names.ts";
import type { TypedLocalObjectReference } from "../core/reference-schema.ts";
import { validateLoadBalancer } from "../core/services/validation.ts";
import { INGRESS_CLASS_ANNOTATION } from "./annotations.ts";
import type {
  HTTPIngressPath,
  Ingress,
  IngressBackend,
  IngressClass,
  IngressClassParametersReference,
  IngressTLS,
} from "./schema.ts";

/** Ambiguous path sequences, which proxies normalize differently. */
const AMBIGUOUS = ["//", "/./", "/../", "%2f", "%2F"];
const AMBIGUOUS_ENDS = ["/..", "/."];

/** Maximum length of `spec.controller` in an IngressClass, as in Kubernetes. */
const CONTROLLER_LENGTH = 250;
const CONTROLLER_PATH = "[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+";
const IS_CONTROLLER_PATH = new RegExp(`^${CONTROLLER_PATH}$`);

/** Maximum number of paths, and of TLS hosts, per Ingress. The proxy on every node has to load them all. */
const ENTRIES_MAX = 1000;

export function validateIngress({ spec, status }: Ingress, problems: Problems): void {
  validateLoadBalancer(status, problems);
  if (spec === undefined) return;
  const { defaultBackend, rules = [], tls = [], ingressClassName } = spec;
  const paths = rules.reduce((sum, { http }) => sum + (http?.paths?.length || 1), 0);
  if (paths > ENTRIES_MAX) problems.forbidden("spec.rules", `may not have more than ${ENTRIES_MAX} paths in total`);
  // A TLS entry without hosts applies to the hosts of all rules.
  const secured = tls.reduce((sum, { hosts = [] }) => sum + (hosts.length || rules.length), 0);
  if (secured > ENTRIES_MAX) problems.forbidden("spec.tls", `may not have more than ${ENTRIES_MAX} hosts in total`);
  if (rules.length === 0 && defaultBackend === undefined) {
    problems.invalid("spec", rules, "either `defaultBackend` or `rules` must be specified");
  }
  if (defaultBackend !== undefined) validateBackend(defaultBackend, "spec.defaultBackend", problems);
  for (const [index, { host, http }] of rules.entries()) {
    const at = `spec.rules[${index}]`;
    if (host) {
      if (isIp(host)) problems.invalid(`${at}.host`, host, "must be a DNS name, not an IP address");
      problems.each(`${at}.host`, host, hostProblems(host));
    }
    if (http === undefined) continue;
    if ((http.paths ?? []).length === 0) problems.required(`${at}.http.paths`);
    for (const [pathIndex, path] of (http.paths ?? []).entries()) {
      validatePath(path, `${at}.http.paths[${pathIndex}]`, problems);
    }
  }
  for (const [index, entry] of tls.entries()) validateTls(entry, `spec.tls[${index}]`, problems);
  if (ingressClassName !== undefined) {
    problems.each("spec.ingressClassName", ingressClassName, dnsSubdomainProblems(ingressClassName));
  }
}

/** Rejects a new Ingress whose class annotation conflicts with `spec.ingressClassName`. */
export function validateIngressCreate({ metadata, spec }: Ingress, problems: Problems): void {
  const annotation = metadata.annotations?.[INGRESS_CLASS_ANNOTATION];
  if (annotation === undefined || (spec?.ingressClassName ?? annotation) === annotation) return;
  const message = "must match `ingressClassName` when both are specified";
  problems.invalid(`metadata.annotations.${INGRESS_CLASS_ANNOTATION}`, annotation, message);
}

function hostProblems(host: string): string[] {
  const ascii = /\P{ASCII}/u.test(host) ? canonicalHost(host) : host;
  if (ascii !== host && /^[*a-z\d.-]+$/.test(ascii)) return [`must be written in its ASCII form, "${ascii}"`];
  return host.includes("*") ? wildcardSubdomainProblems(host) : dnsSubdomainProblems(host);
}

function validateTls({ hosts = [], secretName }: IngressTLS, path: string, problems: Problems): void {
  for (const [index, host] of hosts.entries()) problems.each(`${path}.hosts[${index}]`, host, hostProblems(host));
  if (secretName) problems.each(`${path}.secretName`, secretName, dnsSubdomainProblems(secretName));
}

function validatePath({ path = "", pathType, backend }: HTTPIngressPath, at: string, problems: Problems): void {
  const isExact = pathType === "Exact" || pathType === "Prefix";
  if (!path.startsWith("/") && (isExact || path !== "")) {
    problems.invalid(`${at}.path`, path, "must be an absolute path");
  }
  if (isExact) {
    for (const part of AMBIGUOUS) {
      if (path.includes(part)) problems.invalid(`${at}.path`, path, `must not contain '${part}'`);
    }
    for (const end of AMBIGUOUS_ENDS) {
      if (path.endsWith(end)) problems.invalid(`${at}.path`, path, `cannot end with '${end}'`);
    }
  }
  if (backend !== undefined) validateBackend(backend, `${at}.backend`, problems);
}

function validateBackend({ resource, service }: IngressBackend, path: string, problems: Problems): void {
  if (resource !== undefined && service !== undefined) {
    problems.invalid(path, "", "cannot set both resource and service backends");
  } else if (resource !== undefined) {
    validateReference(resource, `${path}.resource`, problems);
  } else if (service === undefined) {
    problems.invalid(path, "", "resource or service backend is required");
  } else {
    if (service.name) problems.each(`${path}.service.name`, service.name, dnsLabelProblems(service.name));
    const { name = "", number = 0 } = service.port ?? {};
    if (name !== "" && number !== 0) problems.invalid(path, "", "cannot set both port name & port number");
    else if (name !== "") problems.each(`${path}.service.port.name`, name, portNameProblems(name));
    else if (number !== 0) problems.each(`${path}.service.port.number`, number, portNumberProblems(number));
    else problems.required(path, "port name or number is required");
  }
}

function validateReference(
  { apiGroup, kind, name }: TypedLocalObjectReference,
  path: string,
  problems: Problems,
): void {
  if (apiGroup !== undefined) problems.each(`${path}.apiGroup`, apiGroup, dnsSubdomainProblems(apiGroup));
  if (kind) problems.each(`${path}.kind`, kind, pathSegmentProblems(kind));
  if (name) problems.each(`${path}.name`, name, pathSegmentProblems(name));
}

export function validateIngressClass({ spec }: IngressClass, problems: Problems): void {
  const { controller = "", parameters } = spec ?? {};
  if (controller.length > CONTROLLER_LENGTH) problems.tooLong("spec.controller", CONTROLLER_LENGTH);
  validateController(controller, "spec.controller", problems);
  if (parameters !== undefined) validateParameters(parameters, "spec.parameters", problems);
}

function validateController(controller: string, path: string, problems: Problems): void {
  if (controller === "") return problems.required(path);
  const slash = controller.indexOf("/");
  const host = controller.slice(0, slash);
  const rest = controller.slice(slash + 1);
  if (slash <= 0 || rest === "") {
    return problems.invalid(path, controller, 'must be a domain-prefixed path (such as "acme.io/foo")');
  }
  problems.each(path, host, dnsSubdomainProblems(host));
  if (IS_CONTROLLER_PATH.test(rest)) return;
  problems.invalid(path, rest, `Invalid path (regex used for validation is '${CONTROLLER_PATH}')`);
}

function validateParameters(parameters: IngressClassParametersReference, path: string, problems: Problems): void {
  const { scope, namespace } = parameters;
  validateReference(parameters, path, problems);
  if (scope === undefined) problems.required(`${path}.scope`);
  if (scope === "Namespace") {
    if (!namespace) problems.required(`${path}.namespace`, "`parameters.scope` is set to 'Namespace'");
    else problems.each(`${path}.namespace`, namespace, dnsLabelProblems(namespace));
  }
  if (scope === "Cluster" && namespace !== undefined) {
    problems.forbidden(`${path}.namespace`, "`parameters.scope` is set to 'Cluster'");
  }
}

export function validateIngressClassUpdate({ spec }: IngressClass, { spec: old }: IngressClass, to: Problems): void {
  immutable("spec.controller", spec?.controller, old?.controller, to);
}
