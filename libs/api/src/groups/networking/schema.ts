/** Ingresses, NetworkPolicies and the addresses of Services. */
import { type Infer, inline, int32, intOrString, list, packageOf, ref, str } from "../../schema/message.ts";
import { Condition, LabelSelector, ObjectMeta } from "../../schema/meta.ts";
import { TypedLocalObjectReference } from "../core/reference-schema.ts";

const networking = packageOf("io.k8s.api.networking.v1", "networking.k8s.io", "v1");

export const ServiceBackendPort = networking.atomic("ServiceBackendPort", {
  name: str(1),
  number: int32(2),
});

export const IngressServiceBackend = networking("IngressServiceBackend", {
  name: str(1).required(),
  port: ref(2, ServiceBackendPort),
});

export const IngressBackend = networking("IngressBackend", {
  resource: ref(3, TypedLocalObjectReference),
  service: ref(4, IngressServiceBackend),
});
export interface IngressBackend extends Infer<typeof IngressBackend> {}

export const HTTPIngressPath = networking("HTTPIngressPath", {
  path: str(1),
  backend: ref(2, IngressBackend).required(),
  pathType: str(3).oneOf("Exact", "ImplementationSpecific", "Prefix").required(),
});
export interface HTTPIngressPath extends Infer<typeof HTTPIngressPath> {}

export const HTTPIngressRuleValue = networking("HTTPIngressRuleValue", {
  paths: list(1, HTTPIngressPath).required(),
});

export const IngressRuleValue = networking("IngressRuleValue", {
  http: ref(1, HTTPIngressRuleValue),
});

export const IngressRule = networking("IngressRule", {
  host: str(1),
  ...inline(2, IngressRuleValue),
});
export interface IngressRule extends Infer<typeof IngressRule> {}

export const IngressTLS = networking("IngressTLS", {
  hosts: list(1, "string"),
  secretName: str(2),
});
export interface IngressTLS extends Infer<typeof IngressTLS> {}

export const IngressSpec = networking("IngressSpec", {
  defaultBackend: ref(1, IngressBackend),
  tls: list(2, IngressTLS),
  rules: list(3, IngressRule),
  ingressClassName: str(4).explicit(),
});

export const IngressPortStatus = networking("IngressPortStatus", {
  port: int32(1).required(),
  protocol: str(2).required(),
  error: str(3).explicit(),
});

export const IngressLoadBalancerIngress = networking("IngressLoadBalancerIngress", {
  ip: str(1),
  hostname: str(2),
  ports: list(4, IngressPortStatus),
});

export const IngressLoadBalancerStatus = networking("IngressLoadBalancerStatus", {
  ingress: list(1, IngressLoadBalancerIngress),
});

export const IngressStatus = networking("IngressStatus", {
  loadBalancer: ref(1, IngressLoadBalancerStatus).neverOmitted(),
});

export const Ingress = networking.kind("Ingress", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, IngressSpec).always(),
  status: ref(3, IngressStatus),
});
export interface Ingress extends Infer<typeof Ingress> {}

export const IngressClassParametersReference = networking("IngressClassParametersReference", {
  apiGroup: str(1).explicit(),
  kind: str(2).required(),
  name: str(3).required(),
  scope: str(4).oneOf("Cluster", "Namespace").explicit(),
  namespace: str(5).explicit(),
});
export interface IngressClassParametersReference extends Infer<typeof IngressClassParametersReference> {}

export const IngressClassSpec = networking("IngressClassSpec", {
  controller: str(1),
  parameters: ref(2, IngressClassParametersReference),
});

export const IngressClass = networking.kind("IngressClass", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, IngressClassSpec).always(),
});
export interface IngressClass extends Infer<typeof IngressClass> {}

export const NetworkPolicyPort = networking("NetworkPolicyPort", {
  protocol: str(1).oneOf("SCTP", "TCP", "UDP").explicit(),
  port: intOrString(2),
  endPort: int32(3).explicit(),
});
export interface NetworkPolicyPort extends Infer<typeof NetworkPolicyPort> {}

export const IPBlock = networking("IPBlock", {
  cidr: str(1).required(),
  except: list(2, "string"),
});
export interface IPBlock extends Infer<typeof IPBlock> {}

export const NetworkPolicyPeer = networking("NetworkPolicyPeer", {
  podSelector: ref(1, LabelSelector),
  namespaceSelector: ref(2, LabelSelector),
  ipBlock: ref(3, IPBlock),
});
export interface NetworkPolicyPeer extends Infer<typeof NetworkPolicyPeer> {}

export const NetworkPolicyIngressRule = networking("NetworkPolicyIngressRule", {
  ports: list(1, NetworkPolicyPort),
  from: list(2, NetworkPolicyPeer),
});

export const NetworkPolicyEgressRule = networking("NetworkPolicyEgressRule", {
  ports: list(1, NetworkPolicyPort),
  to: list(2, NetworkPolicyPeer),
});

export const NetworkPolicySpec = networking("NetworkPolicySpec", {
  podSelector: ref(1, LabelSelector),
  ingress: list(2, NetworkPolicyIngressRule),
  egress: list(3, NetworkPolicyEgressRule),
  policyTypes: list(4, "string"),
});

export const NetworkPolicy = networking.kind("NetworkPolicy", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, NetworkPolicySpec).always(),
});
export interface NetworkPolicy extends Infer<typeof NetworkPolicy> {}

export const ServiceCIDRSpec = networking("ServiceCIDRSpec", {
  cidrs: list(1, "string"),
});

export const ServiceCIDRStatus = networking("ServiceCIDRStatus", {
  conditions: list(1, Condition).by("type"),
});

export const ServiceCIDR = networking.kind("ServiceCIDR", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ServiceCIDRSpec).always(),
  status: ref(3, ServiceCIDRStatus),
});
export interface ServiceCIDR extends Infer<typeof ServiceCIDR> {}

export const ParentReference = networking("ParentReference", {
  group: str(1),
  resource: str(2).required(),
  namespace: str(3),
  name: str(4).required(),
});

export const IPAddressSpec = networking("IPAddressSpec", {
  parentRef: ref(1, ParentReference).required(),
});

export const IPAddress = networking.kind("IPAddress", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, IPAddressSpec).required(),
});
export interface IPAddress extends Infer<typeof IPAddress> {}
