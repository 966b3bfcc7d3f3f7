/** EndpointSlices. */
import { type Infer, bool, int32, list, map, packageOf, ref, str } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";
import { ObjectReference } from "../core/reference-schema.ts";

const discovery = packageOf("io.k8s.api.discovery.v1", "discovery.k8s.io", "v1");

export const EndpointConditions = discovery("EndpointConditions", {
  ready: bool(1).explicit(),
  serving: bool(2).explicit(),
  terminating: bool(3).explicit(),
});

export const ForNode = discovery("ForNode", {
  name: str(1).required(),
});

export const ForZone = discovery("ForZone", {
  name: str(1).required(),
});

export const EndpointHints = discovery("EndpointHints", {
  forZones: list(1, ForZone),
  forNodes: list(2, ForNode),
});

export const Endpoint = discovery("Endpoint", {
  addresses: list(1, "string").set().required(),
  conditions: ref(2, EndpointConditions).neverOmitted(),
  hostname: str(3).explicit(),
  targetRef: ref(4, ObjectReference),
  deprecatedTopology: map(5, "string"),
  nodeName: str(6).explicit(),
  zone: str(7).explicit(),
  hints: ref(8, EndpointHints),
});
export interface Endpoint extends Infer<typeof Endpoint> {}

export const EndpointPort = discovery.atomic("EndpointPort", {
  name: str(1).explicit(),
  protocol: str(2).oneOf("TCP", "UDP", "SCTP").explicit(),
  port: int32(3).explicit(),
  appProtocol: str(4).explicit(),
});
export interface EndpointPort extends Infer<typeof EndpointPort> {}

export const EndpointSlice = discovery.kind("EndpointSlice", {
  metadata: ref(1, ObjectMeta).always(),
  endpoints: list(2, Endpoint).neverOmitted(),
  ports: list(3, EndpointPort),
  addressType: str(4).oneOf("IPv4", "IPv6", "FQDN").required(),
});
export interface EndpointSlice extends Infer<typeof EndpointSlice> {}
