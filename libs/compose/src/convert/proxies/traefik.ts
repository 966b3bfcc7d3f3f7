import { wildcardOf } from "@trireme/contracts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import type { Proxy } from "./detect.ts";
import { TRAEFIK_LABELS, checkKnown } from "./known.ts";
import { mountedFiles } from "./mounted-files.ts";
import { hasHost, isUnread } from "./own.ts";
import { keyOf } from "./resolve.ts";
import {
  type Match,
  type Origin,
  type Route,
  coversPath,
  exposedPorts,
  isInspected,
  isRedirect,
  refuse,
  withAllowlist,
  withOptions,
  withStickiness,
} from "./route.ts";
import { type Middlewares, applyMiddlewares } from "./traefik-middlewares.ts";
import { parseRule } from "./traefik-rule.ts";
import { Settings, checkedSettings, fileSettings, labelsOf, pathIn, unambiguous } from "./traefik-settings.ts";

/** A service with its labels below `traefik`. */
interface Labelled {
  readonly key: string;
  readonly source: Value;
  readonly labels: Settings;
}

interface Router {
  readonly owner: Labelled;
  readonly options: Settings;
  readonly rule: string;
  readonly origin: Origin;
}

/** The entry points of a proxy in another project are known only by their names. */
const SECURE_NAME = /secure|https|tls|ssl|443/;
const PRIVATE_NAME =
  /internal|intranet|private|local|admin|vpn|tailscale|tailnet|wireguard|(?:\b|_)lan(?:\b|_)|^traefik$/;
/** An entry point that listens on all addresses. */
const PUBLIC_ADDRESS = /^(?:0\.0\.0\.0|\[::\])?:(\d+)(?:\/tcp)?$/i;
const PROTOCOLS: Readonly<Record<string, string>> = { https: "HTTPS", h2c: "GRPC" };

/** Returns the routes of the labels of Traefik 2 and 3. */
export function traefikRoutes(context: Context, proxies: readonly Proxy[]): Route[] {
  return new Traefik(context, proxies).routes();
}

/** Fails if a service would get the requests that the proxy has ended. */
function checkUnserved(blocked: Route, routes: readonly Route[]): void {
  const coversHost = (outer: Route, inner: Route): boolean =>
    [inner.host, wildcardOf(inner.host), ""].includes(outer.host);
  const served = routes.find(
    (route) =>
      route.backend !== undefined &&
      route.scheme === blocked.scheme &&
      route.priority <= blocked.priority &&
      (coversHost(route, blocked) || coversHost(blocked, route)) &&
      (coversPath(route, blocked) || coversPath(blocked, route)),
  );
  if (served === undefined) return;
  const reason = `it keeps requests from ${served.origin.name}, which the cluster's proxy cannot do`;
  refuse(blocked.origin, reason, "route it to the same service, with the middleware ipallowlist");
}

class Traefik {
  private readonly context: Context;
  /** Undefined if Traefik belongs to another project. */
  private readonly proxy: Proxy | undefined;
  private readonly options: Settings;
  private readonly file: Settings;
  private readonly labelled: readonly Labelled[];
  /** The routes whose requests the proxy itself ends, so that they reach no service. */
  private readonly blocking: Route[] = [];

  constructor(context: Context, proxies: readonly Proxy[]) {
    const { project } = context;
    const proxy = proxies.find(({ kind }) => kind === "traefik");
    this.context = context;
    this.proxy = proxy;
    this.options = proxy ? checkedSettings(project, proxy.source) : new Settings();
    this.file = proxy ? fileSettings(project, proxy.source, this.options) : new Settings();
    this.labelled = [...context.services.values(), ...proxies].map(({ key, source }) => ({
      key,
      source,
      labels: unambiguous(labelsOf(source).filter(([name]) => /^traefik\./i.test(name))).below("traefik"),
    }));
  }

  routes(): Route[] {
    for (const kind of ["http", "tcp", "udp"]) this.checkFileRouters(kind);
    const routers = this.labelled.flatMap((owner) => this.routersOf(owner));
    const excluded: [Match, Origin][] = [];
    // An HTTP router can redirect to its HTTPS twin, whatever its own middlewares are.
    const secure = routers.filter((router) => this.entryPointsOf(router).some(([scheme]) => scheme === "https"));
    const routes = routers.flatMap((router) => {
      const hasTwin = !secure.includes(router) && secure.some(({ rule }) => rule === router.rule);
      return this.routesOf(router, hasTwin, (match) => excluded.push([match, router.origin]));
    });
    for (const [match, { at, name }] of excluded) {
      const others = routes.filter((route) => route.origin.name !== name && (route.backend ?? isRedirect(route)));
      if (others.some((route) => keyOf(route) === keyOf(match) && coversPath(route, match))) continue;
      at.fail(
        `${name} excludes ${match.path}, which the cluster's proxy cannot do`,
        `add a router for ${match.path}, or remove the negation`,
      );
    }
    for (const blocked of this.blocking) checkUnserved(blocked, routes);
    return routes;
  }

  /** Fails for a router of a file, unless it serves the proxy's own pages or redirects to HTTPS. */
  private checkFileRouters(kind: string): void {
    const routers = this.file.below(`${kind}.routers`);
    for (const name of routers.names) {
      const service = routers.text(`${name}.service`) ?? "";
      const redirects = routers
        .list(`${name}.middlewares`)
        .some((one) => this.definitionOf(`${one}@file`.toLowerCase()).has("redirectscheme"));
      if (service === "noop@internal" ? redirects : service.endsWith("@internal")) continue;
      this.proxy?.source.fail(
        `router ${name}@file would be lost: only the routers in labels are translated`,
        "move it to the labels of a service, or remove it",
      );
    }
  }

  private provider(key: string): string | undefined {
    return this.options.text(`providers.docker.${key}`) ?? this.options.text(`providers.swarm.${key}`);
  }

  private isEnabled({ labels, source }: Labelled): boolean {
    const constraints = this.provider("constraints") ?? "";
    const label = /\bLabel\([`"]([^`"]+)[`"],\s*[`"]([^`"]*)[`"]\)/g;
    if (/[^\s&()]/.test(constraints.replaceAll(label, ""))) {
      this.proxy?.source.fail(
        `the constraints ${constraints} cannot be evaluated, so excluded services would get routes`,
        "use only Label() and &&, or set traefik.enable=false on these services and remove the constraints",
      );
    }
    const required = [...constraints.matchAll(label)];
    const all = new Map(labelsOf(source));
    const isExposed = labels.entries.has("enable")
      ? labels.isTrue("enable")
      : /^(?:true|t|1)$/i.test(this.provider("exposedbydefault") ?? "true");
    return isExposed && required.every(([, name = "", text]) => all.get(name)?.text === text);
  }

  private routersOf(owner: Labelled): Router[] {
    const { key, labels, source } = owner;
    const note = this.context.report.noteFor(`services.${key}`, source);
    const service = this.context.services.get(key);
    const originOf = (name: string, at = source): Origin => ({
      name,
      at,
      owner: service,
      note: (outcome, reason) =>
        note(at.origin.path.includes(".deploy.") ? "deploy.labels" : "labels", outcome, `${name}: ${reason}`, at),
    });
    const first = (settings: Settings): Value | undefined =>
      settings.entries.get("rule") ?? settings.entries.values().next().value;
    const all = labels.below("http.routers");
    // A router to another service may restrict the routes of that service.
    const targets = all.names.flatMap((name) => all.text(`${name}.service`)?.toLowerCase().split("@")[0] ?? []);
    if (isUnread(source) && targets.every((name) => labels.has(`http.services.${name}`))) return [];
    if (!this.isEnabled(owner)) {
      const reason = "the proxy's exposedByDefault or constraints exclude the service";
      if (all.names.length > 0 && labels.text("enable") !== "false")
        originOf("Traefik's routers", first(all)).note("adapted", reason);
      return [];
    }
    if (hasHost(source) || labels.has("http")) {
      const constraints = this.provider("constraints")?.toLowerCase() ?? "";
      const others = [...labels.entries].filter(([name]) => !constraints.includes(`\`traefik.${name}\``));
      checkKnown(others, TRAEFIK_LABELS, (name) => `the label traefik.${name}`);
    }
    for (const kind of ["tcp", "udp"]) {
      for (const name of labels.below(`${kind}.routers`).names) {
        const origin = originOf(`${kind} router ${name}`, first(labels.below(`${kind}.routers.${name}`)));
        const fix = "publish the service's port with the key ports, and remove the router";
        if (this.proxy) origin.at.fail(`${origin.name} would be lost: the cluster's proxy serves only HTTP`, fix);
        origin.note("ignored", `the cluster's proxy serves only HTTP; ${fix}`);
      }
    }
    const [, legacy] = [...labels.entries].find(([name]) => name.endsWith("frontend.rule")) ?? [];
    if (legacy !== undefined && all.names.length === 0 && !hasHost(source)) {
      const fix = "use traefik.http.routers.NAME.rule";
      if (this.proxy) legacy.fail("the labels of Traefik 1 are not supported", fix);
      originOf("the labels of Traefik 1", legacy).note("ignored", fix);
    }
    const defaultRule = this.provider("defaultrule")
      ?.replaceAll(/\{\{\s*(?:normalize )?\.Name\s*\}\}/g, `${key}-${this.context.project.name}`)
      .replaceAll(/\{\{\s*index \.Labels "com\.docker\.compose\.service"\s*\}\}/g, key);
    const names = all.names.length === 0 && defaultRule && labels.isTrue("enable") ? [key] : all.names;
    return names.flatMap((name) => {
      const options = all.below(name);
      const origin = originOf(`router ${name}`, first(options));
      const rule = options.text("rule") ?? defaultRule;
      if (rule === undefined) origin.note("ignored", "it has no rule");
      return rule === undefined ? [] : { owner, options, rule, origin };
    });
  }

  private redirects(entryPoint: string): boolean {
    return this.options.has(`entrypoints.${entryPoint}.http.redirections`);
  }

  /** Returns the scheme and the name of each entry point at which clients reach a router. */
  private entryPointsOf({ options }: Router): [Route["scheme"], string][] {
    const defined = this.options.below("entrypoints");
    const given = options.list("entrypoints").map((name) => name.toLowerCase());
    const defaults = defined.names.filter((name) => defined.isTrue(`${name}.asdefault`));
    const names = [given, defaults, defined.names].find(({ length }) => length > 0) ?? [""];
    const hasTls = options.has("tls");
    return names.flatMap((name): [Route["scheme"], string][] => {
      // Without entry points, Traefik listens on port 80.
      const address = name === "" ? ":80" : defined.text(`${name}.address`);
      const port = PUBLIC_ADDRESS.exec(address ?? "")?.[1];
      if (port === undefined && defined.names.some((one) => defined.has(`${one}.address`))) return [];
      const isPublic = port && this.proxy?.ports ? this.proxy.ports.has(Number(port)) : !PRIVATE_NAME.test(name);
      // An entry point such as `internal:8443` is usually closed by a firewall.
      if (!isPublic || (PRIVATE_NAME.test(name) && port !== "80" && port !== "443")) return [];
      // Visitors reach a router with TLS at its other entry points, which may be private.
      if (hasTls && port === "80" && names.length > 1) return [];
      if (hasTls || defined.has(`${name}.http.tls`)) return [["https", name]];
      if (port !== "443" && !SECURE_NAME.test(name.replace("insecure", ""))) return [["http", name]];
      return given.length > 0 || defined.names.some((one) => this.redirects(one)) || names.length === 1
        ? [["https", name]]
        : [];
    });
  }

  private routesOf(router: Router, hasTwin: boolean, exclude: (match: Match) => void): Route[] {
    const { options, origin, rule } = router;
    const service = options.text("service")?.toLowerCase() ?? "";
    const isOnProxy = !this.context.services.has(router.owner.key);
    const own = options.list("middlewares");
    if (/^(?!noop@).*@internal$/.test(service) || (isOnProxy && service === "" && own.length === 0)) {
      origin.note("adapted", "left out with Traefik's dashboard and API");
      return [];
    }
    const entryPoints = this.entryPointsOf(router);
    if (entryPoints.length === 0) {
      refuse(
        origin,
        "its entry points look private, but the cluster's proxy serves ports 80 and 443",
        "use a public entry point and an ipallowlist, or remove the router",
      );
    }
    const matches = parseRule(rule, (part) =>
      origin.at.fail(
        `${origin.name}: the cluster's proxy cannot match ${part}`,
        "use Host, Path and PathPrefix with valid names, joined by && and ||",
      ),
    );
    const definition = this.serviceOf(router, service);
    const routes = entryPoints.flatMap(([scheme, entryPoint]) => {
      const tls = (key: string): string | undefined =>
        options.text(`tls.${key}`) ?? this.options.text(`entrypoints.${entryPoint}.http.tls.${key}`);
      if (scheme === "https") {
        this.checkTls(origin, tls("options"));
        // The TLS settings of a router replace all those of its entry point.
        if (options.has("tls")) this.checkTls(origin, options.text("tls.options"));
        this.checkResolver(origin, tls("certresolver"));
      }
      const names = [...this.options.list(`entrypoints.${entryPoint}.http.middlewares`), ...own];
      const isUnknown = names.some((name) => this.definitionOf(name.toLowerCase()).names.length === 0);
      if (isUnknown && hasTwin)
        origin.note("adapted", "the project does not define its middleware, so it redirects to HTTPS");
      return matches.flatMap(({ clients, except, ...match }) => {
        const priority = Number(options.text("priority")) || rule.length;
        const base: Route = { ...match, except, scheme, priority, origin, backend: undefined, annotations: {} };
        if ((isUnknown && hasTwin) || (scheme === "http" && this.redirects(entryPoint)))
          return { ...base, redirectsToHttps: true };
        const convert = (route: Route): Route[] =>
          applyMiddlewares(clients ? withAllowlist(route, clients) : route, names, this.middlewares);
        let found = convert(base);
        // A router for all entry points that redirects to HTTPS relies on their default certificate.
        if (entryPoint === "" && !hasTwin && match.host !== "" && found.some((one) => one.redirectsToHttps))
          found = convert({ ...base, scheme: "https" });
        return found.flatMap((route) => {
          if (isRedirect(route) || (route.redirectsToHttps && route.scheme === "http")) return route;
          for (const one of except) exclude({ ...one, host: match.host });
          if (definition === undefined && !route.redirectsToHttps) this.blocking.push(route);
          return definition ? this.withBackend(route, ...definition) : [];
        });
      });
    });
    if (routes.length === 0) origin.note("adapted", "left out with the proxy");
    return routes;
  }

  /** Returns the service that receives a router's requests and its options, unless that is the proxy itself. */
  private serviceOf({ origin, owner }: Router, reference: string): [Service, Settings] | undefined {
    if (reference === "noop@internal") return undefined;
    const name = reference.replace(/@(?:docker|swarm)$/, "") || owner.labels.below("http.services").names[0];
    const path = `http.services.${name}`;
    // Without a definition, Traefik names the service after the container.
    const holder =
      name === undefined
        ? owner
        : ([owner, ...this.labelled].find(({ labels }) => labels.has(path)) ??
          this.labelled.find(
            ({ key }) => name === key.toLowerCase() || name === `${key}-${this.context.project.name}`.toLowerCase(),
          ));
    const options = holder?.labels.below(`${path}.loadbalancer`);
    if (
      holder === undefined ||
      options === undefined ||
      options.has("server.url") ||
      holder.labels.below(path).names.some((kind) => kind !== "loadbalancer")
    ) {
      const fix = `add the label traefik.http.services.${name?.split("@")[0]}.loadbalancer.server.port to the service that it routes to`;
      return origin.at.fail(`${origin.name}: the service ${name} is not a port of a container in this project`, fix);
    }
    const service = this.context.services.get(holder.key);
    return service && [service, options];
  }

  private withBackend(route: Route, service: Service, options: Settings): Route {
    const { at, name, note } = route.origin;
    const given = options.text("server.port") ? options.entries.get("server.port")?.integer(1, 65_535) : undefined;
    const port = given ?? exposedPorts(service)[0];
    const label = `traefik.http.services.${service.name}.loadbalancer.server.port`;
    if (port === undefined && isInspected(service))
      at.fail(`${name}: the image exposes no port`, `add the label ${label}`);
    if (port === undefined)
      note("adapted", `the image is not inspected, so port 80 is assumed; the label ${label} sets it`);
    const served = withOptions(
      { ...route, backend: { service, port: port ?? 80 } },
      {
        "backend-protocol": PROTOCOLS[options.text("server.scheme") ?? ""],
        "upstream-vhost": options.text("passhostheader") === "false" ? `${service.name}:${port ?? 80}` : undefined,
      },
    );
    return options.has("sticky") ? withStickiness(this.context, served, options.text("sticky.cookie.name")) : served;
  }

  /** Fails if the TLS options may require client certificates. */
  private checkTls(origin: Origin, reference = "default"): void {
    const name = reference.toLowerCase().replace(/@file$/, "");
    const options = this.file.below(`tls.options.${name}`);
    if (!options.has("clientauth") && (name === "default" || options.names.length > 0)) return;
    refuse(
      origin,
      `its TLS options ${reference} may require client certificates, which the ingress proxy lacks`,
      "remove tls.options; use basicauth or ipallowlist to restrict access",
    );
  }

  /** Warns of a DNS challenge, which is mostly chosen for a host that the issuer cannot reach. */
  private checkResolver({ note }: Origin, name: string | undefined): void {
    if (name === undefined || !this.options.has(`certificatesresolvers.${name.toLowerCase()}.acme.dnschallenge`))
      return;
    note(
      "ignored",
      `the DNS challenge of ${name} is not converted; for wildcards and hosts that the issuer cannot reach on port 80, ` +
        "an administrator installs a --dns-hook and lists them in ingress.acme-dns-names",
    );
  }

  /** Labels may also replace a middleware of a file that is not part of the project. */
  private definitionOf(reference: string): Settings {
    const [name, provider] = reference.split("@");
    const sources = [...(provider === "file" ? [this.file] : []), ...this.labelled.map(({ labels }) => labels)];
    const found = sources.map((one) => one.below(`http.middlewares.${name}`)).filter(({ names }) => names.length > 0);
    const [first = new Settings()] = found;
    const textOf = ({ entries }: Settings): string =>
      JSON.stringify([...entries].map(([key, { text }]) => `${key}=${text}`).toSorted());
    const other = provider === "file" ? undefined : found.find((one) => textOf(one) !== textOf(first));
    other?.entries
      .values()
      .next()
      .value?.fail(`two services define the middleware ${name} differently`, "rename one of them");
    return first;
  }

  private readonly middlewares: Middlewares = {
    definitionOf: (name) => this.definitionOf(name),
    read: (path) =>
      this.proxy && mountedFiles(this.context.project, this.proxy.source, pathIn(this.proxy.source, path))[0]?.read(),
  };
}
