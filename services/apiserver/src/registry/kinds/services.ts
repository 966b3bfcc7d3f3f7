import { IPADDRESSES, type IPAddress, type Resource, type Service } from "@trireme/api";
import type { TxnOp } from "@trireme/store-client";
import { encodeObject } from "../../storage/codec.ts";
import { keyOfObject } from "../../storage/keys.ts";
import { allocateService } from "../allocation/allocation.ts";
import { stampNew } from "../metadata.ts";
import { type Strategy, fieldsAt } from "./strategy.ts";

export const services: Strategy<Service> = {
  createsOnUpdate: true,
  fields: fieldsAt("spec.clusterIP", "spec.type"),
  effects(next, current, { at, ranges, observed, nowMs }) {
    const effects = allocateService(at.resource, next, current, ranges, observed);
    return { ...effects, also: [...effects.also, ...addressOps(effects.next, current, nowMs)] };
  },
};

const RESOURCE = IPADDRESSES as Resource;

/** Returns the IPAddress object of a Service, or undefined if it has no cluster IP. */
function addressOf({ metadata, spec }: Service): IPAddress | undefined {
  const address = spec.clusterIP ?? "";
  if (address === "" || address === "None" || spec.type === "ExternalName") return undefined;
  const labels = {
    "ipaddress.kubernetes.io/ip-family": "IPv4",
    "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
  };
  const { namespace = "default", name } = metadata;
  const parentRef = { group: "", resource: "services", namespace, name };
  return { metadata: { name: address, labels }, spec: { parentRef } };
}

/** Returns operations that keep the IPAddress objects in sync with the allocated cluster IPs. */
function addressOps(next: Service | undefined, current: Service | undefined, nowMs: number): TxnOp[] {
  const [after, before] = [next, current].map((service) => service && addressOf(service));
  if (after?.metadata.name === before?.metadata.name) return [];
  const keyOf = (address: IPAddress): string => keyOfObject(RESOURCE, undefined, address.metadata.name);
  const identified = { apiVersion: "networking.k8s.io/v1", kind: "IPAddress" };
  return [
    ...(before === undefined ? [] : [{ deleteRange: { key: keyOf(before) } }]),
    ...(after === undefined
      ? []
      : [{ put: { key: keyOf(after), value: encodeObject(stampNew({ ...identified, ...after }, nowMs)) } }]),
  ];
}
