import { readFileSync } from "node:fs";
import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import {
  type Ingress,
  type KubeObject,
  NODES,
  type Node,
  type Service,
  externalIpv4,
  internalIpv4,
  isNodeReady,
  labelSelectorMatches,
  podTemplateOf,
  publishedIpv4,
} from "@trireme/api";
import { ignoringSync, sleep } from "@trireme/base";
import { NO_INGRESS_TEXT, type PublishedUrl, selectableLabelsOf, urlsOf } from "@trireme/contracts";
import { rejectUpgrade } from "@trireme/system";
import type { Access } from "../../shared/access/access.ts";
import { describePort, listenError, takenPorts } from "../../shared/doctor/ports.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import type { ClusterPlan } from "../../lab/local/cluster-plan.ts";
import { STATE_ROOT } from "../../lab/local/state.ts";
import { type Target, clientFor } from "../objects/resolve.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import type { Progress } from "../../shared/progress.ts";

const LOCALHOST = "127.0.0.1";
const POLL_MS = 50;
/** How long to wait for a URL to respond once the pods are available. */
const URL_TIMEOUT_MS = 20_000;
const REQUEST_TIMEOUT_MS = 2_000;

export interface PublishedUrls {
  /** Returns the URLs that route to a workload, omitting those without a known address. */
  readonly of: (workload: KubeObject) => string[];
  /** Waits for all URLs to respond and returns them, with a hint for those that a browser cannot open. */
  confirmed(): Promise<string[]>;
}

/** The address and port at which this machine reaches a URL. */
export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** Reads the objects that have URLs again, since the result of an apply or a dry run may lack their final address. */
export function withAddresses({ client }: Pick<Access, "client">, targets: readonly Target[]): Promise<Target[]> {
  return Promise.all(targets.map(async (one) => (hasUrls(one) ? { ...one, object: await reload(client, one) } : one)));
}

const hasUrls = ({ object }: Target): boolean => urlsOf(object).length > 0;
const reload = (client: Access["client"], target: Target): Promise<KubeObject> =>
  clientFor(client, target).get(target.object.metadata.name);

/** Returns the URLs of the Services and Ingresses among `targets`, as seen from this machine. */
export async function publishedUrls(
  access: Pick<Access, "client">,
  targets: readonly Target[],
  progress: Progress,
): Promise<PublishedUrls> {
  const plan = localClusterOf(access);
  const isInDocker = plan?.shape.driver === "docker";
  const exposed = targets.filter(hasUrls);
  let listed: Promise<readonly Node[]> | undefined;
  const listNodes = () =>
    (listed ??= ignoreForbidden(access.client.resource<Node>(NODES).list()).then((list) => list?.items ?? []));
  const hasNodePorts = exposed.some(({ object }) => (object as Service).spec.type === "NodePort");
  const node = hasNodePorts ? (await listNodes()).find(isNodeReady) : undefined;
  const endpointOf = (object: KubeObject, { scheme, port }: PublishedUrl): Endpoint | undefined => {
    // The load balancer of a local cluster forwards only TCP.
    if (plan !== undefined && scheme !== "udp") {
      const local = localPorts(plan)[port];
      return local === undefined ? undefined : { address: LOCALHOST, port: local };
    }
    if (isInDocker) return undefined;
    const { spec, status } = object as Service;
    const [balancer] = status?.loadBalancer?.ingress ?? [];
    const address = spec.type === "NodePort" ? node && publishedIpv4(node) : (balancer?.ip ?? balancer?.hostname);
    return address === undefined ? undefined : { address, port };
  };
  const confirm = async (target: Target, url: PublishedUrl): Promise<string> => {
    if (isInDocker && url.scheme === "udp") return `UDP port ${url.port} is not forwarded from the Docker container`;
    const deadline = performance.now() + URL_TIMEOUT_MS;
    let { object } = target;
    for (; ; await sleep(POLL_MS)) {
      const endpoint = endpointOf(object, url);
      const isLate = performance.now() > deadline;
      if (endpoint === undefined) {
        if (isLate) return `port ${url.port} of ${object.kind} ${object.metadata.name} has no address yet`;
        object = await reload(access.client, target);
        continue;
      }
      const { scheme } = (await probe(url, endpoint)) ?? (await probeBehindNat(url, endpoint, await listNodes())) ?? {};
      if (scheme === undefined && !isLate) continue;
      if (endpoint.port !== url.port) progress.note(await describeConflict(url.port, endpoint.port));
      return scheme === undefined
        ? `${format(url, endpoint)} (no HTTP response)`
        : format({ ...url, scheme }, endpoint) + hintOf(url, endpoint);
    }
  };
  return {
    of: (workload) =>
      withoutSubpaths(
        exposed.flatMap(({ object }) =>
          urlsOf(partLeadingTo(workload, object, targets)).map((url) => ({ object, url })),
        ),
      ).flatMap(({ object, url }) => {
        const endpoint = endpointOf(object, url);
        return endpoint === undefined ? [] : [format(url, endpoint)];
      }),
    confirmed: () =>
      Promise.all(
        withoutSubpaths(exposed.flatMap((one) => urlsOf(one.object).map((url) => ({ one, url })))).map(({ one, url }) =>
          confirm(one, url),
        ),
      ),
  };
}

/** Omits the URLs that repeat or extend another, since several Ingresses may share a host. */
function withoutSubpaths<T extends { readonly url: PublishedUrl }>(all: readonly T[]): T[] {
  const textOf = ({ url }: T): string =>
    `${url.scheme}://${url.host ?? url.port}${url.path?.replace(/\/$/, "") ?? ""}/`;
  const hides = (a: T, b: T): boolean =>
    textOf(a) === textOf(b) ? all.indexOf(a) < all.indexOf(b) : textOf(b).startsWith(textOf(a));
  return all.filter((one) => !all.some((other) => hides(other, one)));
}

/** Returns a Service or Ingress without the ports and rules that route to other workloads. */
function partLeadingTo(workload: KubeObject, object: KubeObject, all: readonly Target[]): KubeObject {
  const { kind, metadata } = object;
  const leads = (name: string | undefined): boolean => {
    const service = all.find(
      ({ object: one }) =>
        one.kind === "Service" && one.metadata.name === name && one.metadata.namespace === metadata.namespace,
    );
    const matchLabels = (service?.object as Service | undefined)?.spec.selector;
    const labels = selectableLabelsOf(podTemplateOf(workload) ?? {});
    return (
      metadata.namespace === workload.metadata.namespace &&
      matchLabels !== undefined &&
      labelSelectorMatches({ matchLabels }, labels)
    );
  };
  if (kind === "Service") return leads(metadata.name) ? object : { metadata };
  const { spec } = object as Ingress;
  const rules = spec?.rules?.filter(({ http }) => http?.paths.some(({ backend }) => leads(backend.service?.name)));
  return { ...object, spec: { ...spec, rules } } as KubeObject;
}

function format({ scheme, host, path = "" }: PublishedUrl, { address, port }: Endpoint): string {
  return new URL(`${scheme}://${host ?? address}:${port}${path}`).href;
}

/** Browsers resolve `*.localhost` to loopback by themselves. */
function hintOf({ host }: PublishedUrl, { address }: Endpoint): string {
  if (host === undefined) return "";
  if (address !== LOCALHOST) return ` (served at ${address})`;
  return /(?:^|\.)localhost$/.test(host) ? "" : ` (add "${LOCALHOST} ${host}" to /etc/hosts)`;
}

async function describeConflict(port: number, instead: number): Promise<string> {
  const [taken] = await takenPorts(STATE_ROOT, [[port, "published"]], LOCALHOST);
  const reason = (await listenError(port, LOCALHOST)) === "EACCES" ? "needs root" : "was in use";
  return `warning: port ${taken ? describePort(taken).message : `${port} ${reason}`}; using port ${instead} instead`;
}

function localPorts(plan: ClusterPlan): Readonly<Record<string, number>> {
  const text = ignoringSync("ENOENT", () => readFileSync(`${plan.dir}/run/node-ports.json`, "utf8"));
  return JSON.parse(text ?? "{}") as Record<string, number>;
}

interface Answer {
  readonly scheme: string;
  /** The status code, if the response was HTTP. */
  readonly status?: number | undefined;
  readonly asksForPassword?: boolean;
}

/** Many NAT routers do not forward a connection from the inside to their own public address. */
async function probeBehindNat(
  url: PublishedUrl,
  endpoint: Endpoint,
  nodes: readonly Node[],
): Promise<Answer | undefined> {
  const behindNat = nodes.find((one) => externalIpv4(one) === endpoint.address);
  const address = behindNat && internalIpv4(behindNat);
  return address === undefined ? undefined : probe(url, { ...endpoint, address });
}

/**
 * Returns the URL scheme that a server responds to, or undefined if it does not respond. Any status code counts, except
 * from an ingress proxy that has not loaded the route yet.
 */
export async function probe(
  { scheme, host, path = "/" }: PublishedUrl,
  { address, port }: Endpoint,
  timeoutMs = REQUEST_TIMEOUT_MS,
): Promise<Answer | undefined> {
  if (!scheme.startsWith("http")) return { scheme };
  return new Promise((resolve) => {
    const options = {
      host: address,
      port,
      path: encodeURI(path),
      headers: { host: host ?? address },
      timeout: timeoutMs,
      agent: false,
    };
    // Skip verification: without an issuer, the proxy serves its default certificate.
    const tls = { ...options, servername: host ?? "", rejectUnauthorized: false };
    const request = scheme === "https" ? getHttps(tls) : getHttp(options);
    request.on("response", (response) => {
      const asksForPassword = /^(?:basic|digest)\b/i.test(response.headers["www-authenticate"] ?? "");
      const answer = { scheme, status: response.statusCode, ...(asksForPassword && { asksForPassword }) };
      if (response.statusCode !== 404) resolve(answer);
      response.once("data", (part: Buffer) => resolve(String(part) === NO_INGRESS_TEXT ? undefined : answer));
      response.on("close", () => resolve(answer));
    });
    rejectUpgrade(request);
    request.on("timeout", () => request.destroy());
    // A parse error means that the server has responded in another protocol.
    request.on("error", ({ code }: NodeJS.ErrnoException) =>
      resolve(code?.startsWith("HPE_") ? { scheme: "tcp" } : undefined),
    );
  });
}
