/** Services and Endpoints. */
import { type Infer, bool, int32, intOrString, list, map, packageOf, ref, str } from "../../../schema/message.ts";
import { Condition, ObjectMeta } from "../../../schema/meta.ts";
import { ObjectReference } from "../reference-schema.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const ServicePort = core("ServicePort", {
  name: str(1),
  protocol: str(2).oneOf("TCP", "UDP", "SCTP"),
  port: int32(3).required(),
  targetPort: intOrString(4),
  nodePort: int32(5),
  appProtocol: str(6).explicit(),
});
export interface ServicePort extends Infer<typeof ServicePort> {}

export const ClientIPConfig = core("ClientIPConfig", {
  timeoutSeconds: int32(1).explicit(),
});

export const SessionAffinityConfig = core("SessionAffinityConfig", {
  clientIP: ref(1, ClientIPConfig),
});

export const ServiceSpec = core("ServiceSpec", {
  ports: list(1, ServicePort).by("port", "protocol"),
  selector: map(2, "string").atomic(),
  clusterIP: str(3),
  type: str(4).oneOf("ClusterIP", "NodePort", "LoadBalancer", "ExternalName"),
  externalIPs: list(5, "string"),
  sessionAffinity: str(7).oneOf("None", "ClientIP"),
  loadBalancerIP: str(8),
  loadBalancerSourceRanges: list(9, "string"),
  externalName: str(10),
  externalTrafficPolicy: str(11).oneOf("Cluster", "Local"),
  healthCheckNodePort: int32(12),
  publishNotReadyAddresses: bool(13),
  sessionAffinityConfig: ref(14, SessionAffinityConfig),
  ipFamilyPolicy: str(17).oneOf("SingleStack", "PreferDualStack", "RequireDualStack").explicit(),
  clusterIPs: list(18, "string"),
  ipFamilies: list(19, "string"),
  allocateLoadBalancerNodePorts: bool(20).explicit(),
  loadBalancerClass: str(21).explicit(),
  internalTrafficPolicy: str(22).oneOf("Cluster", "Local").explicit(),
  trafficDistribution: str(23).oneOf("PreferClose", "PreferSameZone", "PreferSameNode").explicit(),
});

export const PortStatus = core("PortStatus", {
  port: int32(1).required(),
  protocol: str(2).required(),
  error: str(3).explicit(),
});

export const LoadBalancerIngress = core("LoadBalancerIngress", {
  ip: str(1),
  hostname: str(2),
  ipMode: str(3).explicit(),
  ports: list(4, PortStatus),
});

export const LoadBalancerStatus = core("LoadBalancerStatus", {
  ingress: list(1, LoadBalancerIngress),
});

export const ServiceStatus = core("ServiceStatus", {
  loadBalancer: ref(1, LoadBalancerStatus).neverOmitted(),
  conditions: list(2, Condition).by("type"),
});

export const Service = core.kind("Service", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ServiceSpec).always(),
  status: ref(3, ServiceStatus),
});
export interface Service extends Infer<typeof Service> {}

export const EndpointAddress = core.atomic("EndpointAddress", {
  ip: str(1).required(),
  targetRef: ref(2, ObjectReference),
  hostname: str(3),
  nodeName: str(4).explicit(),
});
export interface EndpointAddress extends Infer<typeof EndpointAddress> {}

/** Kubernetes' core/v1 EndpointPort, renamed to avoid a clash with the discovery/v1 type. */
export const EndpointSubsetPort = core.atomic("EndpointPort", {
  name: str(1),
  port: int32(2).required(),
  protocol: str(3).oneOf("TCP", "UDP", "SCTP"),
  appProtocol: str(4).explicit(),
});
export interface EndpointSubsetPort extends Infer<typeof EndpointSubsetPort> {}

export const EndpointSubset = core("EndpointSubset", {
  addresses: list(1, EndpointAddress),
  notReadyAddresses: list(2, EndpointAddress),
  ports: list(3, EndpointSubsetPort),
});
export interface EndpointSubset extends Infer<typeof EndpointSubset> {}

export const Endpoints = core.kind("Endpoints", {
  metadata: ref(1, ObjectMeta).always(),
  subsets: list(2, EndpointSubset),
});
export interface Endpoints extends Infer<typeof Endpoints> {}
