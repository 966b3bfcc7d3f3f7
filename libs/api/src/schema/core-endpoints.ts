/** The legacy Endpoints API, superseded by EndpointSlices. */
import { type Infer, int32, list, packageOf, ref, str } from "./message.ts";
import { ObjectReference } from "./core-reference.ts";
import { ObjectMeta } from "./meta.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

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
