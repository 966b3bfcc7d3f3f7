import type { Ingress, KubeObject, Service } from "@trireme/api";

/** Container ports of databases, brokers, mail and other servers that do not serve HTTP. */
const NOT_HTTP = new Set([
  21, 22, 25, 53, 110, 143, 389, 465, 587, 636, 993, 995, 1025, 1433, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 9042,
  9092, 11211, 27017,
]);
const HTTPS = new Set([443, 8443, 9443]);

/** A URL at which an applied Service or Ingress is exposed. */
export interface PublishedUrl {
  readonly scheme: string;
  /** The host name of an Ingress. */
  readonly host?: string;
  /** The shortest path of the host, unless that is `/`. */
  readonly path?: string;
  /** The port on the nodes. A different local port is used if this one is taken. */
  readonly port: number;
}

/** Returns a Service's NodePort and load balancer URLs, or an Ingress's host URLs. */
export function urlsOf(object: KubeObject): PublishedUrl[] {
  if (object.kind === "Service") return serviceUrls(object as Service);
  return object.kind === "Ingress" ? ingressUrls(object as Ingress) : [];
}

/** Returns the scheme that a container's port probably serves. */
export function schemeOf(port: number, protocol = "TCP"): string {
  return protocol !== "TCP" || NOT_HTTP.has(port) ? protocol.toLowerCase() : HTTPS.has(port) ? "https" : "http";
}

function serviceUrls({ spec }: Service): PublishedUrl[] {
  const isBalanced = spec?.type === "LoadBalancer" && !spec.loadBalancerClass;
  return (spec?.ports ?? []).flatMap(({ nodePort = 0, port, targetPort, protocol }) => {
    const published = isBalanced ? port : nodePort;
    const target = typeof targetPort === "number" ? targetPort : port;
    const scheme = schemeOf(target, protocol);
    return published > 0 ? [{ scheme, port: published }] : [];
  });
}

function ingressUrls({ spec }: Ingress): PublishedUrl[] {
  const secured = new Set((spec?.tls ?? []).flatMap(({ hosts = [] }) => hosts));
  const rules = (spec?.rules ?? []).filter(({ host = "", http }) =>
    host === "" ? http !== undefined : !host.startsWith("*"),
  );
  return [...Map.groupBy(rules, ({ host = "" }) => host)].map(([host, own]) => {
    const paths = own
      .flatMap(({ http }) => http?.paths ?? [])
      .map(({ path = "" }) => path.replace(/\.?[(*?].*/, "") || "/");
    const [path = "/"] = paths.toSorted((a, b) => a.length - b.length);
    return {
      ...(secured.has(host) ? { scheme: "https", port: 443 } : { scheme: "http", port: 80 }),
      ...(host !== "" && { host }),
      ...(path !== "/" && { path }),
    };
  });
}
