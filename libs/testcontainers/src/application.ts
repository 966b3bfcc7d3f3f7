import {
  DAEMONSETS,
  DEPLOYMENTS,
  HEALTHREPORTS,
  INGRESSES,
  type KubeObject,
  LEASES,
  PODS,
  type Resource,
  SERVICES,
  STATEFULSETS,
  labelSelectorMatches,
  podTemplateOf,
} from "@trireme/api";
import { errorFrom, pollUntil } from "@trireme/base";
import { isPrimary, urlsOf } from "@trireme/contracts";
import type { GrpcClient } from "@trireme/grpc-client";
import { type Hosts, obstacleOf, servingPods } from "./health.ts";
import type { Session } from "./session.ts";
import { type RequestOptions, type Target, type Traffic, Visitor } from "./traffic.ts";

/** A compose project, or the workloads of a namespace. A service is a Deployment, a StatefulSet or a DaemonSet. */
export interface Application {
  readonly namespace: string;
  /** Returns the node of a ready pod of the service: its primary, or the first by name. Rejects if there is none. */
  nodeOf(service: string): Promise<string>;
  /** Returns the URL on 127.0.0.1 of a service's published port or Ingress. An Ingress also needs its `Host` header. */
  getUrl(service: string, port?: number): Promise<string>;
  /** Sends GET requests to that URL until they are stopped. They pass a load balancer in front of all nodes. */
  sendRequests(service: string, options?: RequestOptions): Traffic;
  /**
   * Waits until the cluster reports the application as healthy, each service has all its pods on hosts without a fault,
   * and the requests that are being sent have all succeeded for their `recoveryMs`. Rejects with the cause after
   * `timeoutMs`, by default 60 s.
   */
  waitUntilHealthy(options?: { readonly timeoutMs?: number }): Promise<void>;
}

const POLL_MS = 250;
/** Long enough for the election of a leader. */
const READ_MS = 30_000;

export class RunningApplication implements Application {
  readonly namespace: string;
  readonly #client: GrpcClient;
  readonly #session: Session;
  readonly #hosts: Hosts;
  readonly #visitors = new Set<Visitor>();

  constructor(namespace: string, client: GrpcClient, session: Session, hosts: Hosts) {
    this.namespace = namespace;
    this.#client = client;
    this.#session = session;
    this.#hosts = hosts;
  }

  async nodeOf(service: string): Promise<string> {
    const [workload, pods] = await Promise.all([this.#workload(service), this.#list(PODS)]);
    const serving = servingPods(workload, pods, this.#hosts);
    const node = serving.find(isPrimary)?.spec.nodeName ?? serving.map(({ spec }) => spec.nodeName!).toSorted()[0];
    if (node === undefined) throw this.#session.timeline.failure(`${service} has no ready pod on a working node`);
    return node;
  }

  async getUrl(service: string, port?: number): Promise<string> {
    return (await this.#target(service, { ...(port && { port }) })).url;
  }

  sendRequests(service: string, options: RequestOptions = {}): Traffic {
    const visitor = new Visitor(service, this.#target(service, options), options, this.#session.timeline);
    this.#visitors.add(visitor);
    return visitor;
  }

  /** Stops all requests. Their errors belong to the callers of `Traffic.stop`. */
  async stopRequests(): Promise<void> {
    await Promise.allSettled([...this.#visitors].map((one) => one.stop()));
  }

  async waitUntilHealthy({ timeoutMs = 60_000 } = {}): Promise<void> {
    const { timeline } = this.#session;
    const since = performance.now();
    let last: string | undefined;
    const isHealthy = async (): Promise<boolean> => {
      const obstacle = await this.#obstacle(since).catch(
        (thrown: unknown) => `the API fails: ${errorFrom(thrown).message}`,
      );
      if (obstacle !== undefined && obstacle !== last) timeline.note(`waiting for ${this.namespace}: ${obstacle}`);
      last = obstacle;
      return obstacle === undefined;
    };
    if (await pollUntil(isHealthy, { intervalMs: POLL_MS, timeoutMs }))
      return timeline.note(`${this.namespace} is healthy`);
    throw timeline.failure(`${this.namespace} is not healthy after ${timeoutMs} ms: ${last}`);
  }

  async #obstacle(since: number): Promise<string | undefined> {
    // The Leases are read first, so that the other objects are at least as recent.
    const leases = (await this.#client.resource(LEASES).list()).items;
    const [[report], workloads, pods] = await Promise.all([
      this.#list(HEALTHREPORTS),
      this.#workloads(),
      this.#list(PODS),
    ]);
    const failures = [...this.#visitors].flatMap((one) => (one.isStopped ? [] : (one.obstacleSince(since) ?? [])));
    return obstacleOf({ report, workloads, pods, leases }, this.#hosts) ?? failures[0];
  }

  async #target(service: string, { port, path }: RequestOptions): Promise<Target> {
    const [workload, services, ingresses] = await Promise.all([
      this.#workload(service),
      this.#list(SERVICES),
      this.#list(INGRESSES),
    ]);
    const labels = podTemplateOf(workload)?.metadata?.labels;
    const own = services.filter(
      ({ spec }) => spec.selector && labelSelectorMatches({ matchLabels: spec.selector }, labels),
    );
    const routes = ingresses.map((ingress) => {
      const rules = ingress.spec?.rules?.flatMap(({ http, ...rule }) => {
        const paths = http?.paths.filter(({ backend }) =>
          own.some((one) => one.metadata.name === backend.service?.name),
        );
        return paths?.length ? { ...rule, http: { paths } } : [];
      });
      return { ...ingress, spec: { ...ingress.spec, rules } };
    });
    const urls = [...own, ...routes].flatMap(urlsOf);
    const url = urls.find((one) => (port === undefined ? one.scheme.startsWith("http") : one.port === port));
    const { timeline } = this.#session;
    if (url === undefined) throw timeline.failure(`${service} publishes no ${port ? `port ${port}` : "HTTP port"}`);
    const local = await pollUntil(() => this.#session.localPort(url.port), { intervalMs: 50, timeoutMs: READ_MS });
    if (local === undefined) throw timeline.failure(`port ${url.port} of ${service} has no address`);
    const base = `${url.scheme === "https" ? "https" : "http"}://127.0.0.1:${local}`;
    return { url: new URL(path ?? url.path ?? "/", base).href, host: url.host };
  }

  async #workload(name: string): Promise<KubeObject> {
    const all = await this.#workloads();
    const found = all.find(({ metadata }) => metadata.name === name);
    if (found !== undefined) return found;
    const names = all.map(({ metadata }) => metadata.name).join(", ") || "none";
    throw this.#session.timeline.failure(`${this.namespace} has no service "${name}"; it has ${names}`);
  }

  async #workloads(): Promise<KubeObject[]> {
    return (await Promise.all([this.#list(DEPLOYMENTS), this.#list(STATEFULSETS), this.#list(DAEMONSETS)])).flat();
  }

  async #list<T extends KubeObject>(resource: Resource<T>): Promise<T[]> {
    const { items } = await this.#client.resource(resource, this.namespace).list();
    return items.map((item) => ({ ...item, kind: resource.kind }));
  }
}
