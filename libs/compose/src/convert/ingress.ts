import type { Context, Service } from "./context.ts";
import { type Port, containerPorts, tcp } from "./ports.ts";

interface Route {
  readonly host: string;
  readonly path: string;
  readonly port: number;
  readonly isSecure: boolean;
}

const HOST = /^(?:\*\.)?(?:[a-z\d](?:[a-z\d-]*[a-z\d])?\.)*[a-z](?:[a-z\d-]*[a-z\d])?$/;
const TRAEFIK_RULE = /^\s*Host\(`([^`]+)`\)\s*(?:&&\s*PathPrefix\(`(\/[^`]*)`\)\s*)?$/;

/** Adds an Ingress for `x-trireme.host`, or else for the host rules of Traefik. Returns the ports that it uses. */
export function addIngress(context: Context, service: Service): Port[] {
  const { name, note, source } = service;
  const hasHost = source.list("x-trireme.host").length > 0;
  for (const key of ["x-trireme.port", "x-trireme.https"]) {
    if (!hasHost && source.get(key)) note(key, "ignored", "it needs x-trireme.host");
  }
  const routes = hasHost ? ownRoutes(service) : traefikRoutes(service);
  if (routes.length === 0) return [];
  const hosts = [...new Set(routes.flatMap(({ host, isSecure }) => (isSecure ? host : [])))];
  const rules = [...new Map(routes.map((route) => [route.host + route.path, route])).values()].map(
    ({ host, path, port }) => ({
      host,
      http: { paths: [{ path, pathType: "Prefix", backend: { service: { name, port: { number: port } } } }] },
    }),
  );
  context.add("Ingress", name, service, {
    annotations: hosts.length > 0 ? { "kubernetes.io/tls-acme": "true" } : undefined,
    spec: { tls: hosts.length > 0 ? [{ hosts, secretName: `${name}-tls` }] : undefined, rules },
  });
  return routes.map(({ port }) => tcp(port));
}

const firstPort = ({ source }: Service): number | undefined =>
  containerPorts(source).find(({ protocol }) => protocol === "TCP")?.port;

function ownRoutes(service: Service): Route[] {
  const options = service.source.require("x-trireme");
  const port =
    options.given("port")?.integer(1, 65_535) ??
    firstPort(service) ??
    options.fail("the port for the host is unknown", "add x-trireme.port");
  return options.list("host").map((item) => {
    const [name = "", ...path] = item.text.split("/");
    const host = name.toLowerCase();
    if (!HOST.test(host)) item.invalid("a host name such as shop.example.com, optionally with a path");
    return { host, path: `/${path.join("/")}`, port, isSecure: options.given("https")?.boolean() ?? true };
  });
}

function traefikRoutes(service: Service): Route[] {
  const { note, source } = service;
  const labels = new Map([...source.entries("labels"), ...source.entries("deploy.labels")]);
  if (labels.get("traefik.enable")?.text === "false") return [];
  const ports = [...labels].filter(([name]) => /^traefik\.http\.services\..*\.server\.port$/.test(name));
  return [...labels].flatMap(([label, rule]) => {
    const router = /^(traefik\.http\.routers\.[^.]+)\.rule$/.exec(label)?.[1];
    if (router === undefined) return [];
    const backend = labels.get(`${router}.service`)?.text;
    const [, labelled] = ports.find(([name]) => backend === undefined || name.split(".")[3] === backend) ?? [];
    const port = labelled?.text ? labelled.integer(1, 65_535) : backend === undefined ? firstPort(service) : undefined;
    const matches = rule.text.split("||").map((part) => TRAEFIK_RULE.exec(part) ?? []);
    // A middleware may authenticate requests, so the route must not be served without it.
    if (
      labels.has(`${router}.middlewares`) ||
      port === undefined ||
      !matches.every(([, host = ""]) => HOST.test(host))
    ) {
      note(
        "labels",
        "ignored",
        `${router}: an Ingress needs a Host rule, a port and no middlewares; use x-trireme.host`,
        rule,
      );
      return [];
    }
    note("labels", "adapted", `${router} becomes an Ingress`, rule);
    const isSecure =
      /^(?:websecure|https)$/.test(labels.get(`${router}.entrypoints`)?.text ?? "") ||
      [...labels].some(([name, { text }]) => name.startsWith(`${router}.tls`) && text !== "false");
    return matches.map(([, host = "", path = "/"]) => ({ host, path, port, isSecure }));
  });
}
