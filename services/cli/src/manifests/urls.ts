import { readFileSync } from "node:fs";
import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import type { Ingress, KubeObject, Service } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import type { Applied } from "./apply.ts";

const LOCALHOST = "127.0.0.1";
const POLL_MS = 50;
/** How long to wait for a URL to respond once the pods are available. */
const URL_TIMEOUT_MS = 20_000;
const REQUEST_TIMEOUT_MS = 2_000;

/** A URL at which an applied Service or Ingress is exposed. */
export interface PublishedUrl {
  readonly scheme: "http" | "https";
  readonly host: string;
  /** The port on the nodes. The local port differs if this one is in use. */
  readonly port: number;
}

/** Returns a Service's NodePort and load balancer URLs, or an Ingress's host URLs. */
export function urlsOf(object: KubeObject): PublishedUrl[] {
  if (object.kind === "Service") return serviceUrls(object as Service);
  return object.kind === "Ingress" ? ingressUrls(object as Ingress) : [];
}

function serviceUrls({ spec }: Service): PublishedUrl[] {
  const isBalanced = spec?.type === "LoadBalancer" && !spec.loadBalancerClass;
  return (spec?.ports ?? []).flatMap(({ nodePort = 0, port, protocol = "TCP" }) => {
    const published = isBalanced ? port : nodePort;
    return protocol === "TCP" && published > 0 ? [{ scheme: "http", host: LOCALHOST, port: published }] : [];
  });
}

function ingressUrls({ spec }: Ingress): PublishedUrl[] {
  const secured = new Set((spec?.tls ?? []).flatMap(({ hosts = [] }) => hosts));
  const hosts = (spec?.rules ?? []).flatMap(({ host = "" }) => (host === "" || host.startsWith("*") ? [] : [host]));
  return [...new Set(hosts)].map((host) =>
    secured.has(host) ? { scheme: "https", host, port: 443 } : { scheme: "http", host, port: 80 },
  );
}

/**
 * Waits for the local URLs of the applied objects to respond and returns them. Appends a hint to any URL that a browser
 * cannot open.
 */
export async function localUrls(plan: ClusterPlan, applied: readonly Applied[]): Promise<string[]> {
  const urls = applied.flatMap(({ object }) => urlsOf(object as KubeObject));
  return Promise.all(urls.map((url) => waitForUrl(plan, url)));
}

async function waitForUrl(plan: ClusterPlan, { host, port, scheme }: PublishedUrl): Promise<string> {
  const deadline = performance.now() + URL_TIMEOUT_MS;
  for (;;) {
    const local = localPorts(plan)[port];
    const shown = (local ?? port) === (scheme === "https" ? 443 : 80) ? "" : `:${local ?? port}`;
    const url = `${scheme}://${host}${shown}/`;
    // Any status code counts as a response. A timeout is not an error, since the application may not serve HTTP.
    if (local !== undefined && (await responds(scheme, host, local))) return `${url}${hintOf(host)}`;
    if (performance.now() > deadline) return `${url} (no HTTP response)`;
    await sleep(POLL_MS);
  }
}

/** Returns an /etc/hosts hint if needed. Browsers already resolve `*.localhost` to loopback. */
function hintOf(host: string): string {
  const isLocal = host === LOCALHOST || host === "localhost" || host.endsWith(".localhost");
  return isLocal ? "" : ` (add "${LOCALHOST} ${host}" to /etc/hosts)`;
}

function localPorts(plan: ClusterPlan): Readonly<Record<string, number>> {
  try {
    return JSON.parse(readFileSync(`${plan.dir}/run/node-ports.json`, "utf8")) as Record<string, number>;
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return {};
    throw thrown;
  }
}

function responds(scheme: PublishedUrl["scheme"], host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { host: LOCALHOST, port, headers: { host }, timeout: REQUEST_TIMEOUT_MS, agent: false as const };
    // Skip verification: without an issuer, the proxy serves its default certificate.
    const tls = { ...options, servername: host, rejectUnauthorized: false };
    const request = scheme === "https" ? getHttps(tls) : getHttp(options);
    request.on("response", (response) => {
      response.resume();
      resolve(true);
    });
    request.on("timeout", () => request.destroy());
    request.on("error", () => resolve(false));
  });
}
