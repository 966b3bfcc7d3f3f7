import { baseName } from "../../files.ts";
import { parseFile } from "../../load/parse.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { variablesOf } from "../environment.ts";
import { isExternal } from "../stored-files.ts";
import type { Proxy } from "./detect.ts";
import { mountedFiles } from "./mounted-files.ts";
import {
  HOST,
  type Origin,
  PRIVATE_RANGES,
  type Route,
  exposedPorts,
  listOf,
  refuse,
  rewritten,
  withAllowlist,
  withHeaders,
  withOptions,
  withUsers,
} from "./route.ts";

interface Location {
  readonly host: string;
  readonly path: string;
  readonly port: Value | undefined;
  readonly dest: string | undefined;
  readonly proto: string | undefined;
}

const FOLDER = "/etc/nginx";
const DEFAULT_HSTS = "max-age=31536000";
/** Directives of nginx that restrict access. */
const RESTRICTS = /^[^#\n]*\b(?:auth_basic|auth_request|deny|ssl_verify_client|return\s+4\d\d)\b/m;

/** Returns the routes of nginx-proxy's variables. */
export function nginxProxyRoutes(context: Context, proxies: readonly Proxy[]): Route[] {
  const proxy = proxies.find(({ kind }) => kind === "nginx-proxy");
  const services = [...context.services.values()];
  // Some applications, such as Pi-hole, use VIRTUAL_HOST themselves.
  const holdsWebPort = ({ source }: Service): boolean =>
    source.list("ports").some((port) => /^(?:80|443)$/.test(port.get("published")?.text ?? ""));
  const expectsProxy = ({ source }: Service): boolean =>
    source.list("ports").length === 0 ||
    source.get("environment.LETSENCRYPT_HOST") !== undefined ||
    context.project.root
      .entries("networks")
      .some(
        ([name, network]) => isExternal(network) && (name === "default" || source.get("networks")?.fields.has(name)),
      );
  if (proxy === undefined && services.some(holdsWebPort)) return [];
  return services
    .filter((service) => (proxy ?? expectsProxy(service)) && service.source.list("x-trireme.host").length === 0)
    .flatMap((service) => routesOf(context, service, proxy));
}

function routesOf(context: Context, service: Service, proxy: Proxy | undefined): Route[] {
  const { source } = service;
  const own = new Map(variablesOf(source, "environment"));
  const shared = new Map(proxy && variablesOf(proxy.source, "environment"));
  const variable = (name: string): Value | undefined =>
    own.get(name) ? source.require("environment").fields.get(name)?.with(own.get(name)!) : undefined;
  const setting = (name: string): string | undefined => own.get(name) || shared.get(name) || undefined;
  const name = variable("VIRTUAL_HOST_MULTIPORTS") ? "VIRTUAL_HOST_MULTIPORTS" : "VIRTUAL_HOST";
  const at = variable(name);
  if (at === undefined) return [];
  const origin: Origin = {
    name,
    at,
    note: (outcome, reason) => service.note("environment", outcome, `${name}: ${reason}`, at),
  };
  const locations =
    name === "VIRTUAL_HOST"
      ? listOf(at.text).map((host) => ({
          host,
          path: own.get("VIRTUAL_PATH") || "/",
          port: variable("VIRTUAL_PORT"),
          dest: own.get("VIRTUAL_DEST"),
          proto: own.get("VIRTUAL_PROTO"),
        }))
      : multiports(at);
  // The certificate of a host may be requested by any service.
  const certified = [...context.services.values()].flatMap((other) =>
    variablesOf(other.source, "environment").flatMap(([key, text]) =>
      /^(?:LETSENCRYPT|ACME)_HOST$/.test(key) ? listOf(text.toLowerCase()) : [],
    ),
  );
  const certificates = proxy
    ? mountedFiles(context.project, proxy.source, `${FOLDER}/certs`).map(({ target }) => baseName(target))
    : [];
  return locations.flatMap((location) => {
    const host = location.host.toLowerCase();
    let route = routeOf(service, { ...location, host }, origin);
    if (own.get("NETWORK_ACCESS") === "internal") route = withAllowlist(route, PRIVATE_RANGES);
    if (proxy) route = withMountedSettings(context, proxy, route, certificates);
    const method = setting("HTTPS_METHOD") ?? "redirect";
    const hasCertificate =
      certified.includes(host) ||
      own.has("CERT_NAME") ||
      [host, host.replace(/^[^.]*\./, "")].some((one) => certificates.includes(`${one}.crt`));
    if (method === "nohttps" || (!hasCertificate && method !== "nohttp")) return [route];
    const hsts = setting("HSTS") ?? DEFAULT_HSTS;
    const secure: Route = { ...route, scheme: "https" };
    if (method === "noredirect") return [secure, route];
    return [hsts === "off" ? secure : withHeaders(secure, "response", [["Strict-Transport-Security", hsts]])];
  });
}

function multiports(at: Value): Location[] {
  const [document] = parseFile(at.origin.place.file, at.text, at.origin.scope, (text) => text);
  return [...(document?.fields ?? [])].flatMap(([host, paths]) =>
    (paths.fields.size > 0 ? [...paths.fields] : [["/", paths] as const]).map(([path, options]) => {
      const port = options.given("port");
      return {
        host,
        path,
        port: port && at.with(port.text),
        dest: options.given("dest")?.text,
        proto: options.given("proto")?.text,
      };
    }),
  );
}

function routeOf(service: Service, { dest, host, path, port, proto }: Location, origin: Origin): Route {
  const { at } = origin;
  if (!HOST.test(host))
    at.fail(`an Ingress cannot match the host "${host}"`, "use names such as a.example.com or *.example.com");
  if (!/^\/[\w/.~-]*$/.test(path)) at.fail(`an Ingress cannot match the path "${path}"`, "use a prefix such as /api/");
  if (proto && !/^(?:http|grpc)s?$/.test(proto))
    at.fail(`the ingress proxy does not support the protocol ${proto}`, "put a web server in front of the service");
  const [only = 80, ...others] = exposedPorts(service);
  const backend = { service, port: port?.integer(1, 65_535) ?? (others.length === 0 ? only : 80) };
  const type = path.endsWith("/") ? "prefix" : "partial";
  const route: Route = { host, path, type, scheme: "http", priority: 0, backend, annotations: {}, origin };
  return withOptions(dest ? rewritten(route, dest) : route, {
    "backend-protocol": proto === "http" ? undefined : proto?.toUpperCase(),
  });
}

/** Applies the files in the proxy's container that concern a host. */
function withMountedSettings(
  { project }: Context,
  { source }: Proxy,
  route: Route,
  certificates: readonly string[],
): Route {
  const { host, origin } = route;
  const isOwn = (name: string): boolean => name === host || name.startsWith(`${host}_`);
  const fix = `restrict it with a file ${FOLDER}/htpasswd/${host} or NETWORK_ACCESS=internal instead`;
  if (certificates.includes(`${host}.ca.crt`) || certificates.includes("ca.crt"))
    refuse(origin, "the ingress proxy does not verify client certificates", fix);
  const snippets = [
    ...mountedFiles(project, source, `${FOLDER}/vhost.d`).filter(
      ({ target }) => isOwn(baseName(target)) || baseName(target).startsWith("default"),
    ),
    // The proxy generates default.conf.
    ...mountedFiles(project, source, `${FOLDER}/conf.d`).filter(({ target }) => baseName(target) !== "default.conf"),
    ...mountedFiles(project, source, `${FOLDER}/network_internal.conf`),
  ];
  for (const { read, target } of snippets) {
    if (RESTRICTS.test(read()))
      refuse(origin, `${target} restricts access, and the ingress proxy does not read nginx's files`, fix);
    origin.note("ignored", `the ingress proxy does not read ${target}`);
  }
  const files = mountedFiles(project, source, `${FOLDER}/htpasswd`);
  const mount = source.list("volumes").find((one) => one.get("target")?.text.startsWith(`${FOLDER}/htpasswd`));
  if (mount && mount.get("type")?.text !== "bind")
    refuse(origin, `its users may be in a volume at ${FOLDER}/htpasswd`, "mount them from a folder of the project");
  const [file, ...others] = files.filter(({ target }) => isOwn(baseName(target)));
  if (file === undefined) return route;
  if (others.length > 0 || baseName(file.target) !== host)
    refuse(origin, "users for single paths are not supported", fix);
  return withUsers(route, host, file.read(), `Restricted ${host}`);
}
