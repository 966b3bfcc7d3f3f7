import {
  ENDPOINTS,
  type Endpoint,
  type EndpointAddress,
  type EndpointPort,
  type Endpoints,
  SCOPE_LABEL,
  type Service,
  parseIpv4,
} from "@trireme/api";
import { MANAGED_ENDPOINTS } from "../endpoints/decide.ts";
import { controllerReference } from "../../shared/ownership.ts";
import type { EndpointGroup } from "../service-pods.ts";
import type { SliceOwner } from "./decide.ts";

const SKIP_MIRROR = "endpointslice.kubernetes.io/skip-mirror";

/** Whether the Endpoints are user-managed and must therefore be mirrored to EndpointSlices. */
export function isMirrored({ metadata }: Endpoints): boolean {
  const isOwn = [MANAGED_ENDPOINTS, SCOPE_LABEL].some((key) => Object.hasOwn(metadata.labels ?? {}, key));
  return metadata.deletionTimestamp === undefined && !isOwn;
}

/** Returns the owner of the slices that mirror Endpoints. */
export function mirrorOwner(service: Service, endpoints: Endpoints): SliceOwner {
  return {
    service,
    managedBy: "endpointslicemirroring-controller.k8s.io",
    labels: endpoints.metadata.labels ?? {},
    reference: controllerReference(ENDPOINTS, endpoints),
  };
}

/**
 * Returns the IPv4 endpoints of an Endpoints object grouped by ports (Services are IPv4-only), or an empty list if the
 * `skip-mirror` label is set.
 */
export function mirroredGroups({ metadata, subsets = [] }: Endpoints): EndpointGroup[] {
  if (metadata.labels?.[SKIP_MIRROR] === "true") return [];
  const groups = new Map<string, { ports: EndpointPort[]; endpoints: Map<string, Endpoint> }>();
  for (const { addresses = [], notReadyAddresses = [], ports = [] } of subsets) {
    const own = ports.map(({ name = "", protocol = "TCP", port, appProtocol }) => ({
      name,
      protocol,
      port,
      ...(appProtocol === undefined ? {} : { appProtocol }),
    }));
    const key = JSON.stringify(own);
    const group = groups.get(key) ?? { ports: own, endpoints: new Map<string, Endpoint>() };
    for (const address of notReadyAddresses) group.endpoints.set(address.ip, endpointOf(address, false));
    for (const address of addresses) group.endpoints.set(address.ip, endpointOf(address, true));
    groups.set(key, group);
  }
  return [...groups.values()]
    .map(({ ports, endpoints }) => ({
      ports,
      endpoints: [...endpoints].filter(([ip]) => parseIpv4(ip) !== undefined).map(([, endpoint]) => endpoint),
    }))
    .filter(({ endpoints }) => endpoints.length > 0);
}

function endpointOf({ ip, hostname, nodeName, targetRef }: EndpointAddress, ready: boolean): Endpoint {
  return {
    addresses: [ip],
    conditions: { ready },
    ...(hostname === undefined ? {} : { hostname }),
    ...(nodeName === undefined ? {} : { nodeName }),
    ...(targetRef === undefined ? {} : { targetRef }),
  };
}
