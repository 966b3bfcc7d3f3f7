import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, listed, orNone, printer, text } from "../../behavior/column.ts";
import { validateCidr, validateIp } from "../../behavior/ip.ts";
import { immutable } from "../../behavior/metadata.ts";
import { when } from "../../behavior/warnings.ts";
import { formatLabelSelector } from "../../objects/selectors.ts";
import type { KubeObject } from "../../schema/resource.ts";
import type { Problems } from "../../values/field-error.ts";
import { INGRESS_CLASS_ANNOTATION, IS_DEFAULT_INGRESS_CLASS } from "./annotations.ts";
import {
  validateIngress,
  validateIngressClass,
  validateIngressClassUpdate,
  validateIngressCreate,
} from "./ingress-validation.ts";
import { validateNetworkPolicy } from "./policy-validation.ts";
import { INGRESSCLASSES, INGRESSES, IPADDRESSES, NETWORKPOLICIES, SERVICECIDRS } from "./resources.ts";
import type { IPAddress, Ingress, IngressClass, NetworkPolicy, ServiceCIDR } from "./schema.ts";

/** Equivalent to SetDefaults_IngressClass in Kubernetes. */
function defaultIngressClass({ spec }: IngressClass): void {
  if (spec?.parameters) spec.parameters.scope ??= "Cluster";
}

/** Equivalent to SetDefaults_NetworkPolicy in Kubernetes. */
function defaultNetworkPolicy({ spec }: NetworkPolicy): void {
  if (!spec) return;
  // An empty selector matches all pods.
  spec.podSelector ??= {};
  if (!spec.policyTypes?.length) spec.policyTypes = ["Ingress", ...(spec.egress?.length ? ["Egress"] : [])];
  for (const { ports = [] } of [...(spec.ingress ?? []), ...(spec.egress ?? [])]) {
    for (const port of ports) port.protocol ??= "TCP";
  }
}

/** A ServiceCIDR has at most one CIDR per IP family. */
const CIDRS_MAX = 2;

function validateServiceCidr({ spec }: ServiceCIDR, problems: Problems): void {
  const { cidrs = [] } = spec ?? {};
  if (cidrs.length === 0) problems.required("spec.cidrs", "at least one CIDR required");
  if (cidrs.length > CIDRS_MAX) problems.invalid("spec.cidrs", cidrs, "may only hold up to 2 values");
  for (const [index, cidr] of cidrs.entries()) validateCidr(cidr, `spec.cidrs[${index}]`, problems);
  const families = new Set(cidrs.map((cidr) => cidr.includes(":")));
  if (cidrs.length === CIDRS_MAX && families.size < CIDRS_MAX) {
    const example = "i.e 192.168.0.0/24 and 2001:db8::/64";
    problems.invalid("spec.cidrs", cidrs, `may specify no more than one IP for each IP family, ${example}`);
  }
}

function validateServiceCidrUpdate({ spec }: ServiceCIDR, { spec: old }: ServiceCIDR, to: Problems): void {
  immutable("spec.cidrs", spec.cidrs, old.cidrs, to);
}

function validateIpAddress({ metadata }: IPAddress, problems: Problems): void {
  if (metadata.name) validateIp(metadata.name, "metadata.name", problems);
}

function validateIpAddressUpdate({ spec }: IPAddress, { spec: old }: IPAddress, problems: Problems): void {
  immutable("spec.parentRef", spec?.parentRef, old?.parentRef, problems);
}

function ingressWarnings({ metadata, spec }: Ingress, old: KubeObject | undefined): string[] {
  const isLegacy = metadata.annotations?.[INGRESS_CLASS_ANNOTATION] !== undefined && !spec.ingressClassName;
  const text = `annotation "${INGRESS_CLASS_ANNOTATION}" is deprecated, please use 'spec.ingressClassName' instead`;
  return when(old === undefined && isLegacy, text);
}

const ingressPrinter = printer<Ingress>([
  NAME,
  text("Class", "IngressClass of the Ingress.", ({ spec }: Ingress) => spec.ingressClassName ?? "<none>"),
  text("Hosts", "Hosts of the rules.", ({ spec }: Ingress) => {
    return listed(
      (spec.rules ?? []).flatMap(({ host }) => (host ? [host] : [])),
      "*",
    );
  }),
  text("Address", "Addresses of the load balancer.", ({ status }: Ingress) => {
    const addresses = (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip || hostname || "");
    return [...new Set(addresses)]
      .filter((address) => address !== "")
      .toSorted()
      .join(",");
  }),
  text("Ports", "Ports of the Ingress.", ({ spec }: Ingress) => ((spec.tls ?? []).length > 0 ? "80, 443" : "80")),
  AGE,
]);

const ingressClassPrinter = printer<IngressClass>([
  {
    ...NAME,
    cell: ({ metadata: { name, annotations } }) =>
      annotations?.[IS_DEFAULT_INGRESS_CLASS] === "true" ? `${name} (default)` : name,
  },
  text("Controller", "Controller of the class.", ({ spec }: IngressClass) => spec?.controller ?? ""),
  text("Parameters", "Object with additional settings.", ({ spec }: IngressClass) => {
    const { apiGroup, kind, name } = spec?.parameters ?? { kind: "", name: "" };
    return kind === "" ? "<none>" : `${kind}${apiGroup === undefined ? "" : `.${apiGroup}`}/${name}`;
  }),
  AGE,
]);

const networkPolicyPrinter = printer<NetworkPolicy>([
  NAME,
  text("Pod-Selector", "Selector of the policy's Pods.", ({ spec }: NetworkPolicy) => {
    return orNone(formatLabelSelector(spec.podSelector));
  }),
  AGE,
]);

const serviceCidrPrinter = printer<ServiceCIDR>([
  NAME,
  text("CIDRs", "Address ranges.", ({ spec }: ServiceCIDR) => (spec.cidrs ?? []).join(",")),
  AGE,
]);

const ipAddressPrinter = printer<IPAddress>([
  NAME,
  text("ParentRef", "Object that uses the address.", ({ spec }: IPAddress) => {
    const { resource, namespace, name } = spec.parentRef;
    return [resource, namespace, name].filter(Boolean).join("/");
  }),
  AGE,
]);

export const NETWORKING_BEHAVIORS = [
  behavior(INGRESSES, {
    validate: validateIngress,
    validateCreate: validateIngressCreate,
    warnings: ingressWarnings,
    printer: ingressPrinter,
  }),
  behavior(INGRESSCLASSES, {
    defaults: defaultIngressClass,
    validate: validateIngressClass,
    validateUpdate: validateIngressClassUpdate,
    printer: ingressClassPrinter,
  }),
  behavior(NETWORKPOLICIES, {
    defaults: defaultNetworkPolicy,
    validate: validateNetworkPolicy,
    printer: networkPolicyPrinter,
  }),
  behavior(SERVICECIDRS, {
    validate: validateServiceCidr,
    validateUpdate: validateServiceCidrUpdate,
    printer: serviceCidrPrinter,
  }),
  behavior(IPADDRESSES, {
    validate: validateIpAddress,
    validateUpdate: validateIpAddressUpdate,
    printer: ipAddressPrinter,
  }),
];
