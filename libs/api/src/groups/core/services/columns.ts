import { AGE, NAME, formatLabels, listed, printer, text, wide } from "../../../behavior/column.ts";
import type { Endpoints, Service } from "./schema.ts";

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
