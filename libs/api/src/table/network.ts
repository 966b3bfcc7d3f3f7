import type {
  EndpointSlice,
  Endpoints,
  IPAddress,
  Ingress,
  IngressClass,
  NetworkPolicy,
  Service,
  ServiceCIDR,
} from "../kinds.ts";
import { AGE, NAME, formatLabels, orNone, printer, text, wide } from "./column.ts";
import { formatLabelSelector } from "../selectors.ts";

function externalIps({ spec, status }: Service): string {
  const own = spec.externalIPs ?? [];
  if (spec.type === "ExternalName") return spec.externalName || "<none>";
  if (spec.type !== "LoadBalancer") return own.length > 0 ? own.join(",") : "<none>";
  const ingress = (status?.loadBalancer?.ingress ?? []).map((i) => i.ip || i.hostname || "").filter((ip) => ip !== "");
  const all = [...ingress, ...own];
  return all.length > 0 ? all.join(",") : "<pending>";
}

function servicePorts({ spec }: Service): string {
  const ports = (spec.ports ?? []).map(({ port, nodePort, protocol }) => {
    return `${port}${nodePort ? `:${nodePort}` : ""}/${protocol ?? "TCP"}`;
  });
  return ports.length > 0 ? ports.join(",") : "<none>";
}

export const servicePrinter = printer<Service>([
  NAME,
  text("Type", "Type of the Service.", ({ spec }: Service) => spec.type ?? "ClusterIP"),
  text("Cluster-IP", "IP address in the cluster.", ({ spec }: Service) => {
    return (spec.clusterIPs?.[0] ?? spec.clusterIP) || "<none>";
  }),
  text("External-IP", "IP addresses outside the cluster.", externalIps),
  text("Port(s)", "Ports, node ports and protocols.", servicePorts),
  AGE,
  wide(text("Selector", "Selector of the Service's Pods.", ({ spec }: Service) => formatLabels(spec.selector))),
]);

/** Maximum number of entries shown in a cell; the rest appear as a count. */
const LISTED = 3;

function listed(entries: readonly string[], empty = "<unset>"): string {
  if (entries.length === 0) return empty;
  const rest = entries.length - LISTED;
  return `${entries.slice(0, LISTED).join(",")}${rest > 0 ? ` + ${rest} more...` : ""}`;
}

export const endpointsPrinter = printer<Endpoints>([
  NAME,
  text("Endpoints", "Addresses and ports of ready endpoints.", ({ subsets = [] }: Endpoints) => {
    const all = subsets.flatMap(({ addresses = [], ports = [] }) =>
      ports.length === 0
        ? addresses.map(({ ip }) => ip)
        : ports.flatMap(({ port }) =>
            addresses.map(({ ip }) => (ip.includes(":") ? `[${ip}]:${port}` : `${ip}:${port}`)),
          ),
    );
    return all.length === 0 ? "<none>" : listed(all);
  }),
  AGE,
]);

export const endpointSlicePrinter = printer<EndpointSlice>([
  NAME,
  text("AddressType", "Type of the endpoints' addresses.", (slice: EndpointSlice) => slice.addressType),
  text("Ports", "Ports of the endpoints.", (slice: EndpointSlice) =>
    listed((slice.ports ?? []).map((p) => String(p.port ?? (p.name || "*")))),
  ),
  text("Endpoints", "Addresses of the endpoints.", (slice: EndpointSlice) =>
    listed((slice.endpoints ?? []).flatMap((e) => e.addresses ?? [])),
  ),
  AGE,
]);

export const ingressPrinter = printer<Ingress>([
  NAME,
  text("Class", "IngressClass of the Ingress.", ({ spec }: Ingress) => spec.ingressClassName ?? "<none>"),
  text("Hosts", "Hosts of the rules.", ({ spec }: Ingress) => {
    return listed(
      (spec.rules ?? []).flatMap(({ host }) => (host ? [host] : [])),
      "*",
    );
  }),
  text("Address", "Addresses of the load balancer.", ({ status }: Ingress) => {
    const addresses = (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip || hostname || "");
    return [...new Set(addresses)]
      .filter((address) => address !== "")
      .toSorted()
      .join(",");
  }),
  text("Ports", "Ports of the Ingress.", ({ spec }: Ingress) => ((spec.tls ?? []).length > 0 ? "80, 443" : "80")),
  AGE,
]);

export const ingressClassPrinter = printer<IngressClass>([
  NAME,
  text("Controller", "Controller of the class.", ({ spec }: IngressClass) => spec?.controller ?? ""),
  text("Parameters", "Object with additional settings.", ({ spec }: IngressClass) => {
    const { apiGroup, kind, name } = spec?.parameters ?? { kind: "", name: "" };
    return kind === "" ? "<none>" : `${kind}${apiGroup === undefined ? "" : `.${apiGroup}`}/${name}`;
  }),
  AGE,
]);

export const networkPolicyPrinter = printer<NetworkPolicy>([
  NAME,
  text("Pod-Selector", "Selector of the policy's Pods.", ({ spec }: NetworkPolicy) => {
    return orNone(formatLabelSelector(spec.podSelector));
  }),
  AGE,
]);

export const serviceCidrPrinter = printer<ServiceCIDR>([
  NAME,
  text("CIDRs", "Address ranges.", ({ spec }: ServiceCIDR) => (spec.cidrs ?? []).join(",")),
  AGE,
]);

export const ipAddressPrinter = printer<IPAddress>([
  NAME,
  text("ParentRef", "Object that uses the address.", ({ spec }: IPAddress) => {
    const { resource, namespace, name } = spec.parentRef;
    return [resource, namespace, name].filter(Boolean).join("/");
  }),
  AGE,
]);
