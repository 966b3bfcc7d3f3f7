import {
  AUTH_NAMESPACES,
  type HTTPIngressPath,
  type Ingress,
  type IngressBackend,
  OWN_HOSTS_ONLY,
  PROXY_PREFIX,
  type Service,
  type ServicePort,
  UNCHECKED_HOSTS,
} from "@trireme/api";
import { HostOwners, hasUncheckedHosts } from "./hosts.ts";
import {
  type IngressOptions,
  NGINX_PREFIX,
  type ParsedOptions,
  isCanary,
  isRestricted,
  parseIngressOptions,
} from "./options.ts";
import { literalStartOf, parseLiteralPath } from "./paths.ts";
import { type PathRegex, parsePathRegex } from "./regex.ts";
import { type IngressCertificate, SecretPlanner } from "./secrets.ts";
import {
  ANY_HOST,
  type HostPattern,
  OTHER_HOSTS,
  type PlainPath,
  ROOT,
  type RegexSource,
  type UrlPath,
  parseHostPattern,
} from "./text.ts";

/** A route from a host and path to a backend. */
export interface IngressRoute {
  readonly host: HostPattern;
  readonly path: UrlPath;
  /** If false, the path matches as a prefix. */
  readonly isExact: boolean;
  /** Set if the prefix may end within a path segment. */
  readonly isPartial?: true;
  /** Set if the prefix was written as a regular expression, such as `/api(/|$)(.*)`. */
  readonly ignoresCase?: true;
  /** Name of an {@link IngressTarget}. */
  readonly target: string;
  /** Length of the path as written. As in ingress-nginx, the longer of a prefix and a regular expression wins. */
  readonly rank: number;
}

/** A route for the paths whose start matches a regular expression, in either case. */
export interface RegexRoute extends Pick<IngressRoute, "host" | "rank" | "target"> {
  readonly regex: RegexSource;
}

/** A proxy backend: a Service port plus Ingress options. Ingresses with the same port and options share a target. */
export interface IngressTarget {
  /** Unique name made of letters, digits and `.:-_`. Starts with `NAMESPACE:` and its oldest Ingress. */
  readonly name: string;
  /** `<namespace>/<name>` of the Service that the Ingress names, even if it does not exist. */
  readonly service?: string;
  /** Undefined if the Service or port does not exist, or if the Ingress must not be served. */
  readonly backend?: { readonly service: Service; readonly port: ServicePort };
  readonly options: IngressOptions;
  /** The prefix that a rewrite removes. */
  readonly prefix?: PlainPath;
  /** The expression to whose groups a rewrite refers. */
  readonly regex?: RegexSource;
  /** Name of the target that `auth-url` refers to. */
  readonly authTarget?: string;
  /** Set if the Ingress has rate limits. Its targets share them. */
  readonly limitKey?: string;
  /** The Secret with the users for basic authentication. */
  readonly users?: { readonly namespace: string; readonly secret: string };
}

export interface IngressProblem {
  readonly ingress: Ingress;
  readonly reason: string;
  readonly message: string;
}

/**
 * Maximum total size of a namespace's targets, in characters of their options. The proxy keeps a copy of the options
 * for each target, so the limits of single lists do not bound its memory.
 */
const MAX_TARGETS_SIZE = 1024 * 1024;
/** The size of a target without its options. A sticky one has entries that assign its clients to its pods. */
const TARGET_SIZE = { plain: 512, sticky: 3072 };

/** Maximum steps to match a path against all regular expressions of a namespace. */
const MAX_REGEX_STEPS = 2_000_000;
/** Each expression counts as at least this many steps, which limits a namespace to 200. */
const MIN_REGEX_STEPS = 10_000;

/** Desired routing and TLS configuration of the ingress proxies. */
export interface IngressPlan {
  /** All hosts with routes, and whether each has TLS. */
  readonly hosts: ReadonlyMap<HostPattern, boolean>;
  readonly routes: readonly IngressRoute[];
  /** In the order of precedence. */
  readonly regexRoutes: readonly RegexRoute[];
  readonly targets: readonly IngressTarget[];
  readonly certificates: readonly IngressCertificate[];
  /** Problems found in the Ingresses. The unaffected parts are still served. */
  readonly problems: readonly IngressProblem[];
}

/**
 * Computes the routes for all Ingresses. If two conflict on a host and path, or on a host's certificate, the older
 * Ingress wins. Canaries have the lowest precedence. `serviceOf` looks up a Service by namespace and name.
 */
export function planIngresses(
  ingresses: readonly Ingress[],
  serviceOf: (namespace: string, name: string) => Service | undefined,
): IngressPlan {
  const planner = new Planner(serviceOf);
  const order = ({ metadata }: Ingress): string =>
    `${Number(isCanary(metadata.annotations))} ${metadata.creationTimestamp ?? ""} ${metadata.namespace ?? ""}/${metadata.name}`;
  const { refused } = new HostOwners(ingresses);
  for (const [ingress, host] of refused)
    planner.report(ingress, "HostIgnored", `the Ingress is not served: host ${host} belongs to another namespace`);
  const admitted = ingresses.filter((one) => !refused.has(one));
  for (const ingress of admitted.toSorted((a, b) => (order(a) < order(b) ? -1 : 1))) planner.add(ingress);
  return planner.plan();
}

/**
 * Returns an Ingress that rejects the requests of a restricted one, or undefined for any other. Without it,
 * these requests would follow the open rules of their host.
 */
export function closedIngress({ metadata, spec }: Ingress): Ingress | undefined {
  const parsed = parseIngressOptions(metadata.annotations);
  if (!isRestricted(parsed)) return undefined;
  const annotations = {
    [`${NGINX_PREFIX}auth-type`]: "basic",
    [`${NGINX_PREFIX}use-regex`]: String(parsed.options.usesRegex ?? false),
    [`${PROXY_PREFIX}partial-paths`]: "true",
    ...(hasUncheckedHosts({ metadata }) && { [UNCHECKED_HOSTS]: "true" }),
  };
  return { metadata: { ...metadata, annotations }, spec: { rules: spec?.rules ?? [] } };
}

class Planner {
  private readonly serviceOf: (namespace: string, name: string) => Service | undefined;
  private readonly routes = new Map<string, IngressRoute & { readonly owner: string }>();
  /** Routes to default backends. Added last, so that explicit rules of any Ingress take precedence. */
  private readonly defaults: (IngressRoute & { readonly owner: string })[] = [];
  /** Routes that reject the requests for the ignored paths of restricted Ingresses. They replace other routes. */
  private readonly closed: (IngressRoute & { readonly owner: string })[] = [];
  private readonly regexRoutes = new Map<string, RegexRoute & { readonly owner: string }>();
  /** Numbers for the names of targets with a regular expression. */
  private readonly regexNumbers = new Map<Ingress, Map<string, number>>();
  /** Total steps of the regular expressions, by namespace. */
  private readonly steps = new Map<string, number>();
  private readonly targets = new Map<string, IngressTarget>();
  /** Targets keyed by content, for deduplication. */
  private readonly shared = new Map<string, IngressTarget>();
  private readonly secrets = new SecretPlanner((...problem) => this.report(...problem));
  /** Total size of the targets, by namespace. */
  private readonly sizes = new Map<string, number>();
  private readonly problems: IngressProblem[] = [];

  constructor(serviceOf: (namespace: string, name: string) => Service | undefined) {
    this.serviceOf = serviceOf;
  }

  plan(): IngressPlan {
    for (const route of this.defaults) this.route(route);
    for (const route of this.closed) this.routes.set(routeKeyOf(route), route);
    const routes = [...this.routes.values()];
    const regexRoutes = [...this.regexRoutes.values()].toSorted(
      (a, b) => b.rank - a.rank || (a.regex < b.regex ? -1 : Number(a.regex > b.regex)),
    );
    const hosts = new Map([...routes, ...regexRoutes].map(({ host }) => [host, this.secrets.hasTls(host)] as const));
    hosts.delete(OTHER_HOSTS);
    const targets = [...this.shared.values()];
    const certificates = this.secrets.listCertificates();
    return { hosts, routes, regexRoutes, targets, certificates, problems: this.problems };
  }

  add(ingress: Ingress): void {
    const { defaultBackend, rules = [] } = ingress.spec ?? {};
    const parsed = parseIngressOptions(ingress.metadata.annotations);
    const { ignored, isUnsafe } = parsed;
    for (const message of ignored) this.report(ingress, "AnnotationIgnored", message);
    if (isUnsafe) {
      const message =
        "all requests are rejected with status 503 because an annotation that restricts access is ignored";
      this.report(ingress, "AccessNotRestricted", message);
    }
    const hosts: HostPattern[] = [];
    for (const { host: text = "", http } of rules) {
      const host = text === "" ? ANY_HOST : parseHostPattern(text);
      if (host === undefined) {
        this.report(ingress, "HostIgnored", `host ${JSON.stringify(text)} is ignored: it is not a DNS name`);
        continue;
      }
      hosts.push(host);
      for (const path of http?.paths ?? []) this.addPath(ingress, host, path, parsed);
    }
    this.secrets.addTls(ingress, hosts);
    if (defaultBackend === undefined) return;
    const target = this.target(ingress, defaultBackend, ROOT, parsed);
    if (target === undefined) return;
    const unknown = ingress.metadata.annotations?.[OWN_HOSTS_ONLY] === "true" ? [] : [OTHER_HOSTS];
    for (const host of rules.length === 0 ? [ANY_HOST] : [...hosts, ...unknown]) {
      this.defaults.push({ host, path: ROOT, isExact: false, target: target.name, rank: 0, owner: keyOf(ingress) });
    }
  }

  private addPath(ingress: Ingress, host: HostPattern, item: HTTPIngressPath, parsed: ParsedOptions): void {
    const { options } = parsed;
    const matched = parseLiteralPath(item, options);
    if (matched === undefined) return this.addRegex(ingress, host, item, parsed);
    if (typeof matched === "string") return this.ignorePath(ingress, host, item.path ?? "", parsed, matched);
    const { isExact, path, prefix } = matched;
    const text = item.path || ROOT;
    const captures = options.rewrite?.group === undefined || prefix === undefined ? {} : { prefix };
    const target = this.target(ingress, item.backend, text, parsed, captures);
    if (target === undefined) return;
    const whole = prefix === undefined ? {} : { ignoresCase: true as const };
    const match = options.hasPartialPaths && !isExact ? { isPartial: true as const } : whole;
    const route = { host, path, isExact, ...match, target: target.name, rank: text.length, owner: keyOf(ingress) };
    this.reportConflict(ingress, host, path, this.route(route));
  }

  private addRegex(ingress: Ingress, host: HostPattern, item: HTTPIngressPath, parsed: ParsedOptions): void {
    const { path: text = "" } = item;
    const found = this.regexOf(ingress, text);
    if (typeof found === "string") return this.ignorePath(ingress, host, text, parsed, found);
    const regex = found.source;
    const target = this.target(ingress, item.backend, text, parsed, parsed.options.rewrite ? { regex } : {});
    if (target === undefined) return;
    const key = `${host} ${regex}`;
    const route = this.regexRoutes.get(key) ?? {
      host,
      regex,
      target: target.name,
      rank: text.length,
      owner: keyOf(ingress),
    };
    this.regexRoutes.set(key, route);
    this.reportConflict(ingress, host, text, route.owner);
  }

  /** Reports a path. Closes it if it is restricted, because its requests would follow the open rules of the host. */
  private ignorePath(ingress: Ingress, host: HostPattern, text: string, parsed: ParsedOptions, reason: string): void {
    this.report(ingress, "PathIgnored", `path ${JSON.stringify(text)} is ignored: ${reason}`);
    if (!isRestricted(parsed)) return;
    const path = literalStartOf(text);
    const target = this.closedTarget(ingress, "closed").name;
    this.closed.push({ host, path, isExact: false, isPartial: true, target, rank: text.length, owner: keyOf(ingress) });
    const message = `requests for ${path}* of host ${host} are rejected with status 503 because a restricted path is ignored`;
    this.report(ingress, "AccessNotRestricted", message);
  }

  /** Parses an expression and charges it to the namespace. Invalid ones count too, which bounds the time for parsing. */
  private regexOf({ metadata: { namespace = "" } }: Ingress, text: string): PathRegex | string {
    const exceeded = "the namespace has more than 200 regular expressions, or too many that backtrack; use prefixes";
    const before = this.steps.get(namespace) ?? 0;
    if (before >= MAX_REGEX_STEPS) return exceeded;
    const found = parsePathRegex(text);
    const steps = before + Math.max(MIN_REGEX_STEPS, typeof found === "string" ? 0 : found.steps);
    this.steps.set(namespace, steps);
    return steps > MAX_REGEX_STEPS ? exceeded : found;
  }

  private reportConflict(ingress: Ingress, host: HostPattern, path: string, owner: string): void {
    if (owner === keyOf(ingress)) return;
    const message = `path ${path} of host ${host} is ignored: it conflicts with the older Ingress ${owner}`;
    this.report(ingress, "PathIgnored", message);
  }

  /** Adds a route unless its host and path are already taken. Returns the key of the owning Ingress. */
  private route(route: IngressRoute & { readonly owner: string }): string {
    const key = routeKeyOf(route);
    const present = this.routes.get(key);
    if (present === undefined) this.routes.set(key, route);
    return present?.owner ?? route.owner;
  }

  private target(
    ingress: Ingress,
    { service: wanted }: IngressBackend,
    path: string,
    { isUnsafe, options: annotated }: ParsedOptions,
    captures: Pick<IngressTarget, "prefix" | "regex"> = {},
  ): IngressTarget | undefined {
    if (wanted === undefined) {
      this.report(ingress, "BackendIgnored", "backends other than Services are not supported");
      return undefined;
    }
    const { namespace = "", name } = ingress.metadata;
    const wantedPort = wanted.port?.name || String(wanted.port?.number);
    const { prefix, regex } = captures;
    const parts = [namespace, name, wanted.name, wantedPort, ...(prefix?.split("/").filter(Boolean) ?? [])];
    if (regex !== undefined) {
      const numbers = this.regexNumbers.get(ingress) ?? new Map<string, number>();
      this.regexNumbers.set(ingress, numbers.set(regex, numbers.get(regex) ?? numbers.size));
      // The empty part distinguishes the number from a prefix.
      parts.push("", String(numbers.get(regex)));
    }
    // As in ingress-nginx, skip the rewrite if the rule's path equals the rewrite target.
    const { rewrite, ...others } = annotated;
    const keepsPath = rewrite?.path === path && rewrite.group === undefined;
    const options = keepsPath ? others : annotated;
    const id = parts.join(":") + (keepsPath ? ":" : "");
    const known = this.targets.get(id);
    if (known !== undefined) return known;
    const backend = this.backendOf(ingress, namespace, wanted.name, wantedPort);
    const { authSecret: secret, authUrl } = options;
    const authTarget = authUrl && this.authTarget(ingress, authUrl);
    const isAllowed =
      !isUnsafe &&
      (authUrl === undefined || authTarget !== undefined) &&
      (secret === undefined || this.secrets.addSecret(ingress, secret, "AccessNotRestricted"));
    const isServed = backend !== undefined && isAllowed;
    const isLimited = Boolean(options.maxConnections || options.requestsPerMinute || options.requestsPerSecond);
    const limit = isLimited ? { limitKey: `${namespace}:${name}` } : {};
    const target: IngressTarget = {
      name: id,
      ...(wanted.name ? { service: `${namespace}/${wanted.name}` } : {}),
      options,
      ...captures,
      ...limit,
      ...(isServed ? { backend } : {}),
      ...(isServed && secret !== undefined ? { users: { namespace, secret } } : {}),
      ...(isServed && authTarget !== undefined ? { authTarget } : {}),
    };
    const content = JSON.stringify([namespace, wanted.name, wantedPort, isServed, options, captures, limit]);
    const shared = this.shared.get(content) ?? this.addTarget(ingress, content, target);
    this.targets.set(id, shared);
    return shared;
  }

  /** Returns a port of a Service, or reports why it is not available. */
  private backendOf(ingress: Ingress, namespace: string, name: string, wantedPort: string): IngressTarget["backend"] {
    const service = this.serviceOf(namespace, name);
    const ports = service?.spec.ports?.filter((one) => one.name === wantedPort || String(one.port) === wantedPort);
    const port = ports?.find(({ protocol = "TCP" }) => protocol === "TCP") ?? ports?.[0];
    const isExternal = service?.spec.type === "ExternalName";
    if (service !== undefined && !isExternal && port !== undefined) return { service, port };
    const problem =
      service === undefined
        ? "not found"
        : isExternal
          ? "has the type ExternalName, which is not supported"
          : `has no port ${wantedPort}`;
    this.report(ingress, "BackendUnavailable", `Service ${name}: ${problem}`);
    return undefined;
  }

  /** Returns the name of the target for an `auth-url`, or reports why it is not available. */
  private authTarget(
    ingress: Ingress,
    { namespace, port, service }: NonNullable<IngressOptions["authUrl"]>,
  ): string | undefined {
    const { namespace: own = "" } = ingress.metadata;
    // NetworkPolicies admit the proxy, so without consent a tenant could send requests to the Services of others.
    const allowed = this.serviceOf(namespace, service)?.metadata.annotations?.[AUTH_NAMESPACES] ?? "";
    if (namespace !== own && !allowed.split(",").some((one) => [own, "*"].includes(one.trim()))) {
      const message = `auth-url: Service ${namespace}/${service} must exist and have the annotation ${AUTH_NAMESPACES}=${own}`;
      this.report(ingress, "BackendUnavailable", message);
      return undefined;
    }
    const backend = this.backendOf(ingress, namespace, service, String(port));
    if (backend === undefined) return undefined;
    const name = `${namespace}::${service}:${port}`;
    const target = this.shared.get(name) ?? this.addTarget(ingress, name, { name, backend, options: {} });
    return target.backend && name;
  }

  /** Adds a target. If the namespace's targets would be too large, returns one that rejects all requests instead. */
  private addTarget(ingress: Ingress, content: string, target: IngressTarget): IngressTarget {
    const { namespace = "" } = ingress.metadata;
    const own = content.length + (target.options.pinsClients ? TARGET_SIZE.sticky : TARGET_SIZE.plain);
    const size = (this.sizes.get(namespace) ?? 0) + own;
    if (size <= MAX_TARGETS_SIZE) {
      this.sizes.set(namespace, size);
      this.shared.set(content, target);
      return target;
    }
    const reason = "the backends of a namespace, each with its annotations, may take at most 1 MiB";
    this.report(ingress, "BackendUnavailable", `${reason}; use fewer rewritten paths, source ranges or origins`);
    return this.closedTarget(ingress, "too-large");
  }

  /** Returns a target that rejects all requests. */
  private closedTarget({ metadata }: Ingress, reason: string): IngressTarget {
    const closed = { name: `${metadata.namespace}:${reason}`, options: {} };
    this.shared.set(closed.name, closed);
    return closed;
  }

  report(ingress: Ingress, reason: string, message: string): void {
    this.problems.push({ ingress, reason, message });
  }
}

const routeKeyOf = ({ host, isExact, path }: IngressRoute): string =>
  `${host} ${isExact} ${isExact ? path : path.replace(/\/$/, "")}`;

const keyOf = ({ metadata }: Ingress): string => `${metadata.namespace}/${metadata.name}`;
