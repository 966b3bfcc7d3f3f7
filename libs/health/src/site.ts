/** The one check of a site. Releases, `tri start`, the health controller and the verification of backups use it. */
import {
  HEALTH_PROBE,
  type Ingress,
  type KubeObject,
  type Pod,
  type PodTemplateSpec,
  type Service,
  isConditionTrue,
} from "@trireme/api";
import { type ErrorCode, Semaphore, ignoring } from "@trireme/base";
import {
  NGINX_PREFIX,
  PROBE_HEADER,
  isPlainPath,
  parseSiteCheck,
  schemeOf,
  selectableLabelsOf,
  targetPortOf,
  urlsOf,
} from "@trireme/contracts";

/** An address that visitors open: a published port, or a host and path of an Ingress. */
export interface Address {
  readonly service: string;
  /** The number or name of the Service's port. */
  readonly port: number | string;
  readonly host: string;
  readonly path: string;
}

export interface Site extends Address {
  /** The Service that it leads to, if that exists. */
  readonly backend?: Service | undefined;
  /** The `rewrite-target` of its Ingress. */
  readonly rewrite?: string | undefined;
  /** Whether only other services open it. */
  readonly isInternal?: boolean;
}

/** How well a site responds. A site has failed if its grade is lower than before. */
export const GRADE = { silent: 0, error: 1, refusal: 2, answer: 3 } as const;
export type Grade = (typeof GRADE)[keyof typeof GRADE];

/** A request for a site, addressed to one of its pods. */
export interface Probe {
  readonly site: Site;
  readonly pod: Pod;
  /** The port and the path of the container. */
  readonly port: number;
  readonly path: string;
  /** The Host to send, if it is not that of the site. */
  readonly host?: string | undefined;
  /** Whether the pod's annotation defines the check, which must then be answered. */
  readonly isDeclared?: boolean;
  /** The only status that is an answer, if the annotation names one. */
  readonly expected?: number | undefined;
}

export interface Visit extends Probe {
  /** The HTTP status after redirects; 0 without a response. */
  readonly status: number;
  readonly grade: Grade;
}

/** Sends one request. It resolves to the status 0 if there is no response. */
export type Send = (probe: Probe) => Promise<{ readonly status: number; readonly location?: string | undefined }>;

export const MAX_SITES = 32;
/** For each Service. */
const MAX_INTERNAL_PORTS = 4;
/** The responses of Django, Rails and others to a host name that they do not serve. */
const WRONG_HOST = [400, 403, 421];
const MAX_REDIRECTS = 5;

export const keyOfSite = ({ service, port, host, path }: Address): string => [service, port, host, path].join();

export const addressOf = ({ host, path }: Address): string => host + path;

/** Returns the sites of the Ingresses and Services among `objects`, with hosts first. They lead to `backends`. */
export function sitesOf(objects: readonly KubeObject[], backends = objects): Site[] {
  const services = new Map(backends.flatMap((one) => (one.kind === "Service" ? [[one.metadata.name, one]] : [])));
  const sites = [
    ...objects.flatMap((one) => (one.kind === "Ingress" ? routedSites(one as Ingress) : [])),
    ...objects.flatMap((one) => (one.kind === "Service" ? publishedSites(one as Service) : [])),
  ];
  return [...new Map(sites.map((one) => [keyOfSite(one), one])).values()]
    .slice(0, MAX_SITES)
    .map((site) => ({ ...site, backend: services.get(site.service) as Service | undefined }));
}

/** Returns a site for each TCP port of the Services among `objects` that none of {@link sitesOf} leads to. */
export function internalSitesOf(objects: readonly KubeObject[]): Site[] {
  const targetOf = ({ backend, port }: Site): string => {
    const found = backend?.spec?.ports?.find((one) => one.port === port || one.name === port);
    return JSON.stringify([backend?.spec?.selector, found?.targetPort || found?.port]);
  };
  const published = new Set(sitesOf(objects).map(targetOf));
  const services = objects.filter(({ kind }) => kind === "Service") as Service[];
  // The order decides which of several names of one port is used.
  const sites = services
    .toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    .flatMap((backend) => {
      const service = backend.metadata.name;
      return (backend.spec?.ports ?? [])
        .filter(({ protocol = "TCP" }) => protocol === "TCP")
        .slice(0, MAX_INTERNAL_PORTS)
        .map(({ port }) => ({ service, port, host: `${service}:${port}`, path: "/", backend, isInternal: true }));
    });
  return [...Map.groupBy(sites, targetOf)].flatMap(([target, [first]]) => (published.has(target) ? [] : first!));
}

function publishedSites(service: Service): Site[] {
  // A Service that is not applied yet has no node ports.
  if (service.spec?.type !== "NodePort" && urlsOf(service).length === 0) return [];
  const { ports = [] } = service.spec;
  return ports.flatMap(({ port, protocol = "TCP" }) =>
    protocol === "TCP" ? { service: service.metadata.name, port, host: `localhost:${port}`, path: "/" } : [],
  );
}

function routedSites({ metadata: { annotations = {} }, spec }: Ingress): Site[] {
  // The proxy responds to these itself.
  if (["permanent", "temporal"].some((type) => `${NGINX_PREFIX}${type}-redirect` in annotations)) return [];
  const rewrite = annotations[`${NGINX_PREFIX}rewrite-target`];
  return (spec?.rules ?? []).flatMap(({ host = "localhost", http }) =>
    (http?.paths ?? []).flatMap(({ backend: { service }, path: pattern = "" }) => {
      const port = service?.port?.number || service?.port?.name;
      const path = /^(?:\/[\w~-]+)*\/?/.exec(pattern)![0] || "/";
      return service && port ? { service: service.name, port, host: host.replace("*", "www"), path, rewrite } : [];
    }),
  );
}

/** Returns the port of a pod, or of a template, that a site leads to. Undefined if the site does not lead there. */
export function podPortOfSite({ backend, port }: Site, template: PodTemplateSpec): number | undefined {
  const { selector = {}, ports = [] } = backend?.spec ?? {};
  const keys = Object.keys(selector);
  const labels = selectableLabelsOf(template);
  if (keys.length === 0 || keys.some((key) => labels[key] !== selector[key])) return undefined;
  const found = ports.find((one) => one.port === port || one.name === port);
  return found && targetPortOf(backend!, found, template);
}

/** Whether the containers of a pod are ready. It may still await its readiness gate. */
export const isUp = ({ metadata, status }: Pod): boolean =>
  metadata.deletionTimestamp === undefined && isConditionTrue(status, "ContainersReady");

/** Returns the request that a pod receives if a visitor opens `path` of a site. */
function probeOf(site: Site, pod: Pod, path: string): Probe | undefined {
  const port = podPortOfSite(site, pod);
  if (port === undefined || !schemeOf(port).startsWith("http")) return undefined;
  const rest = path.slice(site.path.length).replace(/^\//, "");
  const own = site.rewrite?.replace(/\$\d/, () => rest) ?? path;
  return isPlainPath(own) ? { site, pod, port, path: own } : undefined;
}

/** Returns the first request for each site that leads to a pod. Its own check applies to the port of the first site. */
export function probesOf(pod: Pod, sites: readonly Site[]): Probe[] {
  const check = parseSiteCheck(pod.metadata.annotations?.[HEALTH_PROBE]);
  if (check === false) return [];
  const probes = sites.flatMap((site) => probeOf(site, pod, site.path) ?? []);
  return probes.map((one) =>
    check && one.port === probes[0]!.port
      ? { ...one, host: check.host, path: check.path ?? one.path, expected: check.status, isDeclared: true }
      : one,
  );
}

/** Whether a site has a port in place of a host name, and may have refused a request for that reason. */
export const mayNeedHost = ({ host }: Address, status: number): boolean =>
  host.includes(":") && WRONG_HOST.includes(status);

/** Opens a site as a browser does. If it needs a host name that no route has, tries those that its pod suggests. */
export async function visit(probe: Probe, sites: readonly Site[], send: Send): Promise<Visit> {
  const isRefused = ({ grade, site, status }: Visit): boolean => grade === GRADE.refusal && mayNeedHost(site, status);
  const first = await follow(probe, sites, send);
  if (probe.host !== undefined || !isRefused(first)) return first;
  for (const host of [...likelyHostNames(probe.pod), ...(probe.site.isInternal ? ["localhost"] : [])]) {
    const next = await follow({ ...probe, host }, sites, send);
    if (!isRefused(next)) return next;
  }
  return first;
}

/**
 * Follows a redirect only to those of `sites` that lead to the same pod, since the requests bypass NetworkPolicies and
 * the restrictions of Ingresses. Any other redirect is an answer.
 */
async function follow(first: Probe, sites: readonly Site[], send: Send): Promise<Visit> {
  const own = first.host === undefined ? first.site : { ...first.site, host: first.host };
  let probe: Probe = { ...first, site: own };
  for (let redirects = 0; ; redirects++) {
    const { status, location } = await send(probe);
    const isRedirect = location !== undefined && status >= 300 && status < 400 && status !== first.expected;
    const next = isRedirect ? redirected(probe, location, [own, ...sites]) : undefined;
    if (next === undefined) return { ...first, status, grade: gradeOf(status, first.expected) };
    if (redirects === MAX_REDIRECTS) return { ...first, status, grade: GRADE.refusal };
    probe = next;
  }
}

function redirected(from: Probe, location: string, sites: readonly Site[]): Probe | undefined {
  const url = URL.parse(location, `http://${from.site.host}${from.site.rewrite ? from.site.path : from.path}`);
  if (url === null || !/^https?:$/.test(url.protocol)) return undefined;
  const [site] = sites
    .filter(({ host }) => URL.parse(`${url.protocol}//${host}`)?.host === url.host)
    .filter(({ path }) => `${url.pathname}/`.startsWith(path.replace(/\/?$/, "/")))
    .toSorted((a, b) => b.path.length - a.path.length);
  const next = site && probeOf(site, from.pod, url.pathname);
  return next && { ...next, path: next.path + url.search };
}

/** Grades an HTTP status. A server that does not implement GET responds with 501. */
export function gradeOf(status: number, expected?: number): Grade {
  if (status === 0) return GRADE.silent;
  if (expected === undefined ? status < 400 : status === expected) return GRADE.answer;
  return status < 500 || status === 501 ? GRADE.refusal : GRADE.error;
}

/** The variables that may name the host of a site, the most likely first. */
const VARIABLES = [
  /ALLOWED|TRUSTED|DOMAIN|VIRTUAL_HOST/i,
  /(?:APP|BASE|PUBLIC|ROOT|SITE)_?UR[IL]|^URL$/i,
  /HOST|SERVER|ORIGIN/i,
];
const HOST_NAME = /^(?:[a-z\d][a-z\d-]{0,62}\.){1,8}[a-z]{2,63}$/;
const MAX_NAMES = 3;
const MAX_VALUE_LENGTH = 1000;

/** Returns the host names that a pod's variables suggest for its site, as Django's `ALLOWED_HOSTS` does. */
function likelyHostNames({ spec }: Pod): string[] {
  const variables = spec.containers.flatMap(({ env = [] }) => env);
  const words = VARIABLES.flatMap((pattern) => variables.filter(({ name }) => pattern.test(name)))
    .flatMap(({ value = "" }) =>
      value
        .slice(0, MAX_VALUE_LENGTH)
        .toLowerCase()
        .split(/[^\w.-]+/),
    )
    // A leading dot admits the domain and its subdomains.
    .map((word) => word.replace(/^\./, ""));
  return [...new Set(words.filter((word) => HOST_NAME.test(word)))].slice(0, MAX_NAMES);
}

/** The errors of a request that depends on a pod and its node. */
export const NO_RESPONSE: readonly ErrorCode[] = ["Timeout", "ServiceUnavailable", "BadGateway", "Unknown"];
const PARALLEL = 16;

/** The part of a client of the API that {@link sender} needs. */
interface RawClient {
  raw(
    method: "GET",
    path: string,
    options: { readonly headers: Record<string, string>; readonly timeoutMs: number },
  ): Promise<{ status: number; body: { toString(): string }; headers: Record<string, string | string[] | undefined> }>;
}

/** Sends requests through the API's proxy, since neither a server nor a client has a route to pods. */
export function sender(client: RawClient, timeoutMs: number): Send {
  return async ({ path, pod: { metadata }, port, site }) => {
    const proxy = `/api/v1/namespaces/${metadata.namespace}/pods/${schemeOf(port)}:${metadata.name}:${port}/proxy`;
    const request = client.raw("GET", proxy + path, { headers: { [PROBE_HEADER]: site.host }, timeoutMs });
    const response = await ignoring(NO_RESPONSE, request);
    if (response?.status !== 200) return { status: 0 };
    return { status: Number(response.body.toString()) || 0, location: response.headers["location"]?.toString() };
  };
}

export function visitAll(probes: readonly Probe[], sites: readonly Site[], send: Send) {
  const slots = new Semaphore(PARALLEL);
  return Promise.all(probes.map((probe): Promise<Visit> => slots.run(() => visit(probe, sites, send))));
}

/** Returns for each site the probes of up to `count` pods that are up, the oldest first. */
export function oldestProbes(sites: readonly Site[], pods: readonly Pod[], count = 1): Probe[] {
  const age = ({ metadata }: Pod): string => metadata.creationTimestamp + metadata.name;
  const oldestFirst = pods.filter(isUp).toSorted((a, b) => (age(a) < age(b) ? -1 : 1));
  const bySite = Map.groupBy(
    oldestFirst.flatMap((pod) => probesOf(pod, sites)),
    ({ site }) => site,
  );
  return sites.flatMap((site) => bySite.get(site)?.slice(0, count) ?? []);
}
