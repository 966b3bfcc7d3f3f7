import type { Endpoint, EndpointAddress, EndpointSubset, EndpointSubsetPort, Endpoints, Service } from "@trireme/api";
import { canonical } from "../../shared/canonical.ts";
import type { EndpointGroup } from "../service-pods.ts";

/** Label that marks Endpoints as managed by this controller. */
export const MANAGED_ENDPOINTS = "endpoints.kubernetes.io/managed-by";
const HEADLESS = "service.kubernetes.io/headless";
const OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity";

/** Maximum addresses per Endpoints object, as in Kubernetes. Clients that need more must read EndpointSlices. */
const MAX_ADDRESSES = 1000;

/** Returns the Endpoints to write for a Service, or undefined if `present` is up to date. */
export function decideEndpoints(
  service: Service,
  groups: readonly EndpointGroup[],
  present: Endpoints | undefined,
): Endpoints | undefined {
  const { name, namespace = "", labels } = service.metadata;
  const { subsets, isTruncated } = subsetsOf(service, groups);
  const { [OVER_CAPACITY]: _, ...annotations } = present?.metadata.annotations ?? {};
  const next: Endpoints = {
    apiVersion: "v1",
    kind: "Endpoints",
    metadata: {
      ...present?.metadata,
      name,
      namespace,
      labels: {
        ...labels,
        [MANAGED_ENDPOINTS]: "endpoint-controller",
        ...(service.spec.clusterIP === "None" && { [HEADLESS]: "" }),
      },
      annotations: { ...annotations, ...(isTruncated && { [OVER_CAPACITY]: "truncated" }) },
    },
    subsets,
  };
  const content = ({ metadata, subsets: of = [] }: Endpoints): string =>
    canonical([metadata.labels ?? {}, metadata.annotations ?? {}, of]);
  return present !== undefined && content(present) === content(next) ? undefined : next;
}

function subsetsOf(
  service: Service,
  groups: readonly EndpointGroup[],
): { subsets: EndpointSubset[]; isTruncated: boolean } {
  const includesTerminating = service.spec.publishNotReadyAddresses === true;
  let capacity = MAX_ADDRESSES;
  let isTruncated = false;
  const take = (endpoints: readonly Endpoint[]): EndpointAddress[] => {
    const addresses = endpoints.map(addressOf).toSorted((a, b) => (a.ip < b.ip ? -1 : 1));
    const taken = addresses.slice(0, capacity);
    capacity -= taken.length;
    isTruncated ||= taken.length < addresses.length;
    return taken;
  };
  const counted = groups.map(({ ports, endpoints }) => ({
    ports: ports.map(portOf).toSorted((a, b) => a.port - b.port || ((a.name ?? "") < (b.name ?? "") ? -1 : 1)),
    endpoints: endpoints.filter(({ conditions }) => includesTerminating || conditions?.terminating !== true),
  }));
  // Ready addresses first, so that truncation drops them last.
  const ready = counted.map(({ endpoints }) => take(endpoints.filter(({ conditions }) => conditions?.ready !== false)));
  const subsets = counted.map(({ ports, endpoints }, index): EndpointSubset => {
    const notReady = take(endpoints.filter(({ conditions }) => conditions?.ready === false));
    return {
      ...(ready[index]!.length > 0 && { addresses: ready[index]! }),
      ...(notReady.length > 0 && { notReadyAddresses: notReady }),
      ...(ports.length > 0 && { ports }),
    };
  });
  const used = subsets.filter(({ addresses, notReadyAddresses }) => addresses ?? notReadyAddresses);
  return { subsets: used.toSorted((a, b) => (canonical(a.ports) < canonical(b.ports) ? -1 : 1)), isTruncated };
}

function addressOf({ addresses, hostname, nodeName, targetRef }: Endpoint): EndpointAddress {
  return {
    ip: addresses[0]!,
    ...(hostname === undefined ? {} : { hostname }),
    ...(nodeName === undefined ? {} : { nodeName }),
    ...(targetRef === undefined ? {} : { targetRef }),
  };
}

function portOf({
  name = "",
  port = 0,
  protocol = "TCP",
  appProtocol,
}: EndpointGroup["ports"][number]): EndpointSubsetPort {
  return { ...(name !== "" && { name }), port, protocol, ...(appProtocol === undefined ? {} : { appProtocol }) };
}
