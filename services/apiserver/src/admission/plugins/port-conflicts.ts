import {
  INGRESSCLASSES,
  INGRESSES,
  type Ingress,
  type IngressClass,
  type KubeObject,
  NODES,
  type Node,
  type Resource,
  SERVICES,
  type Service,
  groupResource,
  keyOf,
} from "@trireme/api";
import {
  type BoundPort,
  HOST_IP,
  INGRESS_BINDINGS,
  INGRESS_SERVICE,
  PORT_CONFLICT,
  addressesOfNode,
  boundPortsOf,
  formatBoundPort,
  hostSocketsOf,
  listenerOn,
  managedIngresses,
  overlaps,
} from "@trireme/extensions";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { settingsOf } from "../settings.ts";

/**
 * Warns if a Service or an Ingress newly requests a port of the nodes that is in use outside its namespace. A dry run
 * thus shows the conflict to a user who cannot list nodes or other namespaces. The warning does not name the holder.
 */
export const portConflicts: AdmissionPlugin = {
  name: "PortConflicts",
  appliesTo: ({ object, resource, subresource }) =>
    subresource === undefined &&
    ((isCore(resource, "services") && object.metadata.annotations?.[HOST_IP] !== undefined) ||
      groupResource(resource) === "ingresses.networking.k8s.io"),
  validate({ cluster, object, old, resource }: AdmissionRequest) {
    if (settingsOf(cluster)["services.load-balancer"] !== "nodes") return [];
    const list = <T>(of: unknown): T[] => [...cluster.list(of as Resource)] as T[];
    const isService = isCore(resource, "services");
    const managed = (all: Ingress[]): Ingress[] => managedIngresses(all, list<IngressClass>(INGRESSCLASSES));
    const portsOf = (one: KubeObject): readonly BoundPort[] =>
      isService ? boundPortsOf(one as Service) : managed([one as Ingress]).flatMap(() => INGRESS_BINDINGS);
    const added = portsOf(object).filter((port) => !old || !portsOf(old).some((one) => overlaps(one, port)));
    if (added.length === 0) return [];

    const isForeign = ({ metadata }: KubeObject): boolean => metadata.namespace !== object.metadata.namespace;
    const services = list<Service>(SERVICES);
    const held = [
      ...services
        .filter((one) => isForeign(one) && keyOf(one) !== keyOf({ metadata: INGRESS_SERVICE }))
        .flatMap(boundPortsOf),
      ...(isService && managed(list<Ingress>(INGRESSES)).some(isForeign) ? INGRESS_BINDINGS : []),
    ];
    // A port that is published already takes nothing more from a program.
    const published = services.flatMap(boundPortsOf);
    const hasListener = (port: BoundPort): boolean =>
      !published.some((one) => overlaps(one, port)) &&
      list<Node>(NODES).some((node) => listenerOn(port, hostSocketsOf(node)?.listeners ?? [], addressesOfNode(node)));
    return added.flatMap((port) => {
      const isHeld = held.some((one) => overlaps(one, port));
      if (!isHeld && !hasListener(port)) return [];
      const holder = isHeld ? "published by another namespace" : "in use by a program on a node";
      return `${PORT_CONFLICT}port ${formatBoundPort(port)} is already ${holder}`;
    });
  },
};
