/** ServiceCIDRs and IPAddresses. */
import { type Infer, list, packageOf, ref, str } from "./message.ts";
import { Condition, ObjectMeta } from "./meta.ts";

const networking = packageOf("io.k8s.api.networking.v1", "networking.k8s.io", "v1");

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
