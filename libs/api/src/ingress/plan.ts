import type { HTTPIngressPath, Ingress, IngressBackend, Service, ServicePort } from "../kinds.ts";
import { type IngressOptions, NGINX_PREFIX, PROXY_PREFIX, isCanary, parseIngressOptions } from "./options.ts";
import { parseIngressPath } from "./paths.ts";
import {
  ANY_HOST,
  type HostPattern,
  OTHER_HOSTS,
  type PlainPath,
  ROOT,
  type UrlPath,
  parseHostPattern,
  wildcardOf,
} from "./text.ts";

/** A route from a host and path to a backend. */
export interface IngressRoute {
  readonly host: HostPattern;
  readonly path: UrlPath;
  /** If false, the path matches as a prefix. */
  readonly isExact: boolean;
  /** Set if the prefix may end within a path segment. */
  readonly isPartial?: true;
  /** Name of an {@link IngressTarget}. */
  readonly target: string;
}

/**
 * A proxy backend: a Service port plus Ingress options. Ingresses that use the same port and options share a target.
 */
export interface IngressTarget {
  /** Unique name made of letters, digits and `.:-_`. Includes the name of the oldest Ingress that uses the target. */
  readonly name: string;
  /** Undefined if the Service or port does not exist, or if the Ingress must not be served. */
  readonly backend?: { readonly service: Service; readonly port: ServicePort };
  readonly options: IngressOptions;
  /** The prefix that a rewrite removes. */
  readonly prefix?: PlainPath;
  /** The Secret with the users for basic authentication. */
  readonly users?: { readonly namespace: string; readonly secret: string };
}

/** A reference to the TLS Secret for a host. */
export interface IngressCertificate {
  readonly host: HostPattern;
  readonly namespace: string;
  readonly secret: string;
  /** Whether the certificate is issued automatically through ACME. */
  readonly isAutomatic: boolean;
}

export interface IngressProblem {
  readonly ingress: Ingress;
  readonly reason: string;
  readonly message: string;
}

/** Annotations that enable automatic ACME certificates for an Ingress. */
const TLS_ACME = ["kubernetes.io/tls-acme", "trireme.dev/tls-acme"];

/** Whether an Ingress requests its certificates from the cluster's ACME issuer. */
export function usesAcme({ metadata }: Ingress): boolean {
  return TLS_ACME.some((key) => metadata.annotations?.[key] === "true");
}

/** If this annotation is "true", an Ingress's default backend only applies to the hosts listed in its rules. */
export const OWN_HOSTS_ONLY = "trireme.dev/own-hosts-only";

/** Maximum number of Secrets per namespace. Each needs a watch on every node, and watches per node are limited. */
const MAX_SECRETS = 250;

/**
 * Maximum total size of a namespace's targets, in characters of their options. The proxy keeps a copy of the options
 * for each target, so the limits of single lists do not bound its memory.
 */
const MAX_TARGETS_SIZE = 1024 * 1024;
/** The size of a target without its options. */
const TARGET_SIZE = 512;

/** Desired routing and TLS configuration of the ingress proxies. */
export interface IngressPlan {
  /** All hosts with routes, and whether each has TLS. */
  readonly hosts: ReadonlyMap<HostPattern, boolean>;
  readonly routes: readonly IngressRoute[];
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
  for (const ingress of ingresses.toSorted((a, b) => (order(a) < order(b) ? -1 : 1))) planner.add(ingress);
  return planner.plan();
}

/**
 * Returns an Ingress that rejects the requests of one with basic authentication, or undefined for any other. Without it,
 * these requests would follow the open rules of their host.
 */
export function closedIngress({ metadata, spec }: Ingress): Ingress | undefined {
  if (parseIngressOptions(metadata.annotations).options.authSecret === undefined) return undefined;
  const annotations = { [`${NGINX_PREFIX}auth-type`]: "basic", [`${PROXY_PREFIX}partial-paths`]: "true" };
  return { metadata: { ...metadata, annotations }, spec: { rules: spec?.rules ?? [] } };
}

class Planner {
  private readonly serviceOf: (namespace: string, name: string) => Service | undefined;
  private readonly routes = new Map<string, IngressRoute & { readonly owner: string }>();
  /** Routes to default backends. Added last, so that explicit rules of any Ingress take precedence. */
  private readonly defaults: (IngressRoute & { readonly owner: string })[] = [];
  private readonly targets = new Map<string, IngressTarget>();
  /** Targets keyed by content, for deduplication. */
  private readonly shared = new Map<string, IngressTarget>();
  private readonly certificates = new Map<HostPattern, IngressCertificate>();
  private readonly tlsHosts = new Set<string>();
  /** Names of the Secrets in use, by namespace. */
  private readonly secrets = new Map<string, Set<string>>();
  /** Total size of the targets, by namespace. */
  private readonly sizes = new Map<string, number>();
  private readonly problems: IngressProblem[] = [];

  constructor(serviceOf: (namespace: string, name: string) => Service | undefined) {
    this.serviceOf = serviceOf;
  }

  plan(): IngressPlan {
    for (const route of this.defaults) this.route(route);
    const routes = [...this.routes.values()];
    const hosts = new Map(
      routes.map(({ host }) => [host, this.tlsHosts.has(host) || this.tlsHosts.has(wildcardOf(host))] as const),
    );
    hosts.delete(OTHER_HOSTS);
    const [targets, certificates] = [[...this.shared.values()], [...this.certificates.values()]];
    return { hosts, routes, targets, certificates, problems: this.problems };
  }

  add(ingress: Ingress): void {
    const { defaultBackend, rules = [] } = ingress.spec ?? {};
    const { ignored, isUnsafe, options } = parseIngressOptions(ingress.metadata.annotations);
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
      for (const path of http?.paths ?? []) this.addPath(ingress, host, path, options, isUnsafe);
    }
    this.addTls(ingress, hosts);
    if (defaultBackend === undefined) return;
    const target = this.target(ingress, defaultBackend, ROOT, options, isUnsafe);
    if (target === undefined) return;
    const unknown = ingress.metadata.annotations?.[OWN_HOSTS_ONLY] === "true" ? [] : [OTHER_HOSTS];
    for (const host of rules.length === 0 ? [ANY_HOST] : [...hosts, ...unknown]) {
      this.defaults.push({ host, path: ROOT, isExact: false, target: target.name, owner: keyOf(ingress) });
    }
  }

  private addPath(
    ingress: Ingress,
    host: HostPattern,
    item: HTTPIngressPath,
    options: IngressOptions,
    isUnsafe: boolean,
  ): void {
    const matched = parseIngressPath(item);
    if (typeof matched === "string") return this.report(ingress, "PathIgnored", matched);
    const { isExact, path, rest } = matched;
    const group = options.rewrite?.group;
    if (group !== undefined && rest !== undefined && group !== rest.group) {
      return this.report(
        ingress,
        "PathIgnored",
        `path ${item.path} is ignored: the rewrite target must end with $${rest.group}`,
      );
    }
    const prefix = group === undefined ? undefined : rest?.prefix;
    const target = this.target(ingress, item.backend, item.path || ROOT, options, isUnsafe, prefix);
    if (target === undefined) return;
    const owner = keyOf(ingress);
    const partial = options.hasPartialPaths && !isExact ? { isPartial: true as const } : {};
    const older = this.route({ host, path, isExact, ...partial, target: target.name, owner });
    if (older === owner) return;
    this.report(
      ingress,
      "PathIgnored",
      `path ${path} of host ${host} is ignored: it conflicts with the older Ingress ${older}`,
    );
  }

  /** Adds a route unless its host and path are already taken. Returns the key of the owning Ingress. */
  private route(route: IngressRoute & { readonly owner: string }): string {
    const key = `${route.host} ${route.isExact} ${route.isExact ? route.path : route.path.replace(/\/$/, "")}`;
    const present = this.routes.get(key);
    if (present === undefined) this.routes.set(key, route);
    return present?.owner ?? route.owner;
  }

  private target(
    ingress: Ingress,
    { service: wanted }: IngressBackend,
    path: string,
    annotated: IngressOptions,
    isUnsafe: boolean,
    prefix?: PlainPath,
  ): IngressTarget | undefined {
    if (wanted === undefined) {
      this.report(ingress, "BackendIgnored", "backends other than Services are not supported");
      return undefined;
    }
    const { namespace = "", name } = ingress.metadata;
    const wantedPort = wanted.port?.name || String(wanted.port?.number);
    const parts = [namespace, name, wanted.name, wantedPort, ...(prefix?.split("/").filter(Boolean) ?? [])];
    // As in ingress-nginx, skip the rewrite if the rule's path equals the rewrite target.
    const { rewrite, ...others } = annotated;
    const keepsPath = rewrite?.path === path && rewrite.group === undefined;
    const options = keepsPath ? others : annotated;
    const id = parts.join(":") + (keepsPath ? ":" : "");
    const known = this.targets.get(id);
    if (known !== undefined) return known;
    const service = this.serviceOf(namespace, wanted.name);
    const ports = service?.spec.ports?.filter((one) => one.name === wantedPort || String(one.port) === wantedPort);
    const port = ports?.find(({ protocol = "TCP" }) => protocol === "TCP") ?? ports?.[0];
    const problem =
      service === undefined
        ? "not found"
        : service.spec.type === "ExternalName"
          ? "has the type ExternalName, which is not supported"
          : port === undefined
            ? `has no port ${wantedPort}`
            : undefined;
    if (problem !== undefined) this.report(ingress, "BackendUnavailable", `Service ${wanted.name}: ${problem}`);
    const secret = options.authSecret;
    const isAllowed = !isUnsafe && (secret === undefined || this.addSecret(ingress, secret, "AccessNotRestricted"));
    const isServed = problem === undefined && isAllowed && service !== undefined && port !== undefined;
    const target: IngressTarget = {
      name: id,
      options,
      ...(isServed ? { backend: { service, port } } : {}),
      ...(prefix === undefined ? {} : { prefix }),
      ...(isServed && secret !== undefined ? { users: { namespace, secret } } : {}),
    };
    const content = JSON.stringify([namespace, wanted.name, wantedPort, isServed, options, prefix]);
    const shared = this.shared.get(content) ?? this.addTarget(ingress, content, target);
    this.targets.set(id, shared);
    return shared;
  }

  /** Adds a target. If the namespace's targets would be too large, returns one that rejects all requests instead. */
  private addTarget(ingress: Ingress, content: string, target: IngressTarget): IngressTarget {
    const { namespace = "" } = ingress.metadata;
    const size = (this.sizes.get(namespace) ?? 0) + TARGET_SIZE + content.length;
    if (size <= MAX_TARGETS_SIZE) {
      this.sizes.set(namespace, size);
      this.shared.set(content, target);
      return target;
    }
    const reason = "the backends of a namespace, each with its annotations, may take at most 1 MiB";
    this.report(ingress, "BackendUnavailable", `${reason}; use fewer rewritten paths, source ranges or origins`);
    const closed = { name: `${namespace}:too-large`, options: {} };
    this.shared.set(closed.name, closed);
    return closed;
  }

  /** Registers an Ingress's TLS hosts and certificates. A `spec.tls` entry without hosts covers all of its hosts. */
  private addTls(ingress: Ingress, all: readonly HostPattern[]): void {
    const { namespace = "" } = ingress.metadata;
    const isAutomatic = usesAcme(ingress);
    for (const { hosts = [], secretName: secret } of ingress.spec?.tls ?? []) {
      for (const host of hosts.length === 0 ? all : hosts.flatMap((text) => parseHostPattern(text) ?? [])) {
        this.tlsHosts.add(host);
        if (secret && !this.certificates.has(host) && this.addSecret(ingress, secret, "CertificateUnavailable")) {
          this.certificates.set(host, { host, namespace, secret, isAutomatic });
        }
      }
    }
  }

  /** Records a Secret as in use. Returns false if that would exceed the per-namespace limit. */
  private addSecret(ingress: Ingress, secret: string, reason: string): boolean {
    const { namespace = "" } = ingress.metadata;
    const names = this.secrets.get(namespace) ?? new Set();
    if (names.size < MAX_SECRETS) this.secrets.set(namespace, names.add(secret));
    if (names.has(secret)) return true;
    const message = `Secret ${secret} is ignored: the Ingresses of a namespace may use at most ${MAX_SECRETS} Secrets`;
    this.report(ingress, reason, message);
    return false;
  }

  private report(ingress: Ingress, reason: string, message: string): void {
    this.problems.push({ ingress, reason, message });
  }
}

const keyOf = ({ metadata }: Ingress): string => `${metadata.namespace}/${metadata.name}`;
