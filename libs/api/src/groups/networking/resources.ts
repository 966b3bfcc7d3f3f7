import { type Resource, define } from "../../schema/resource.ts";
import { IPAddress, Ingress, IngressClass, NetworkPolicy, ServiceCIDR } from "./schema.ts";

export const INGRESSES = define<Ingress>(Ingress, "ingresses", { shortNames: ["ing"], status: true });
export const INGRESSCLASSES = define<IngressClass>(IngressClass, "ingressclasses", { namespaced: false });
export const NETWORKPOLICIES = define<NetworkPolicy>(NetworkPolicy, "networkpolicies", { shortNames: ["netpol"] });

export const SERVICECIDRS = define<ServiceCIDR>(ServiceCIDR, "servicecidrs", { namespaced: false, status: true });
export const IPADDRESSES = define<IPAddress>(IPAddress, "ipaddresses", { namespaced: false, shortNames: ["ip"] });

export const NETWORKING_RESOURCES: readonly Resource[] = [
  INGRESSES,
  INGRESSCLASSES,
  NETWORKPOLICIES,
  SERVICECIDRS,
  IPADDRESSES,
];
