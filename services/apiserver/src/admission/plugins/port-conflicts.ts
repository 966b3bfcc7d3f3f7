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
  ANY_ADDRESS,
  type BoundPort,
  HOST_IP,
  INGRESS_BINDINGS,
  INGRESS_SERVICE,
  PORT_CONFLICT,
  addressesOfNode,
  boundPortsOf,
  formatBoundPort,
  hostSocketsOf,
  isAllocated,
  listenerOn,
  managedIngresses,
  overlaps,
} from "@trireme/contracts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { grantsIn, onNodes } from "../grants.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { settingsOf } from "../settings.ts";

/**
 * Finds the ports of the nodes that a Service or an Ingress newly requests, and that are in use outside its namespace.
 * Rejects them in a namespace with grants. Otherwise, and in a dry run, returns a warning for each, so that a user who
 * cannot list nodes or other namespaces sees all conflicts. The message does not name the holder.
 */
export const portConflicts: AdmissionPlugin = {
  name: "PortConflicts",
  appliesTo: ({ resource, subresource }) =>
    subresource === undefined &&
    (isCore(resource, "services") || groupResource(resource) === "ingresses.networking.k8s.io"),
  validate({ cluster, dryRun, object, old, resource }: AdmissionRequest) {
    const { annotations, name, namespace = "" } = object.metadata;
    const isService = isCore(resource, "services");
    const isTenant = grantsIn(cluster, namespace) !== undefined;
    if (isService && !isTenant && annotations?.[HOST_IP] === undefined) return [];
    const list = <T>(of: unknown): T[] => [...cluster.list(of as Resource)] as T[];
    const servicePorts = (service: Service): BoundPort[] => {
      const port = service.spec.healthCheckNodePort;
      const healthCheck = port ? [{ protocol: "tcp", address: ANY_ADDRESS, port }] : [];
      return [...boundPortsOf(onNodes(service, cluster)), ...healthCheck];
    };
    const ingressPorts = (all: Ingress[]): readonly BoundPort[] =>
      settingsOf(cluster)["services.load-balancer"] === "nodes" &&
      managedIngresses(all, list<IngressClass>(INGRESSCLASSES)).length > 0
        ? INGRESS_BINDINGS
        : [];
    const portsOf = (one: KubeObject) => (isService ? servicePorts(one as Service) : ingressPorts([one as Ingress]));
    const kept = new Set(old && portsOf(old).map(formatBoundPort));
    const added = portsOf(object).filter((port) => !kept.has(formatBoundPort(port)));
    if (added.length === 0) return [];

    const isForeign = ({ metadata }: KubeObject): boolean => metadata.namespace !== namespace;
    const isProxy = (service: Service): boolean => keyOf(service) === keyOf({ metadata: INGRESS_SERVICE });
    const services = list<Service>(SERVICES);
    // Once the proxy has its ports, another Ingress takes nothing.
    if (!isService && services.some((one) => isProxy(one) && isAllocated(one, { port: 80 }))) return [];
    const held = [
      ...services.filter((one) => isForeign(one) && !isProxy(one)).flatMap(servicePorts),
      ...(isService ? ingressPorts(list<Ingress>(INGRESSES).filter(isForeign)) : []),
    ];
    // A port that is published already takes nothing more from a program. A tenant's own request proves nothing.
    const published = services.filter((one) => !isTenant || isProxy(one)).flatMap(servicePorts);
    const machines = list<Node>(NODES).map((node) => {
      const { addresses = [], listeners = [] } = hostSocketsOf(node) ?? {};
      // A node port occupies all addresses of a machine.
      return { listeners, addresses: [...addressesOfNode(node), ...(isTenant && isService ? addresses : [])] };
    });
    const hasListener = (port: BoundPort): boolean =>
      !published.some((one) => overlaps(one, port)) &&
      machines.some(({ addresses, listeners }) => listenerOn(port, listeners, addresses));
    const conflicts = added.flatMap((port) => {
      const isHeld = held.some((one) => overlaps(one, port));
      if (!isHeld && !hasListener(port)) return [];
      const holder = isHeld ? "published by another project" : "in use by a program on a node";
      return `port ${formatBoundPort(port)} is already ${holder}`;
    });
    if (conflicts.length === 0 || !isTenant || dryRun) return conflicts.map((text) => PORT_CONFLICT + text);
    const fix = isService ? "publish another port" : "a host name needs ports 80 and 443";
    throw forbidden(resource, name, `${conflicts[0]}; ${fix}`);
  },
};
