import {
  ENDPOINTSLICES,
  type Endpoint,
  type EndpointSlice,
  NODES,
  type Node,
  type Pod,
  type Service,
  isNodeReady,
  isPodTerminal,
  parseIpv4,
  parsePort,
  proxyProblem,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { machineAddresses } from "../registry/allocation/external-addresses.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import type { DialTarget } from "./dialer.ts";

/** Maximum number of Service endpoints to try. */
const MAX_TARGETS = 3;

/** Resolves pods, Services and nodes to addresses that a node can connect to. */
export class Endpoints {
  private readonly cache: WatchCache;
  private readonly random: () => number;

  constructor(cache: WatchCache, random: () => number = Math.random) {
    this.cache = cache;
    this.random = random;
  }

  /**
   * Returns the address of a pod. `port` is a number or the name of a container port. If empty, it defaults to the
   * first container port, then to `standard`. Throws BadRequest.
   */
  ofPod(pod: Pod, port: string, standard: number): DialTarget[] {
    const { spec, status, metadata } = pod;
    const address = status?.podIP ?? "";
    if (address === "" || (spec.nodeName ?? "") === "") {
      throw new TriremeError("BadRequest", `pod "${metadata.name}" is not running: it has no address yet`);
    }
    // A finished pod still reports its address, which the node may have assigned to another pod.
    if (isPodTerminal(pod)) {
      throw new TriremeError("BadRequest", `pod "${metadata.name}" is not running: its phase is ${status?.phase}`);
    }
    const ports = spec.containers.flatMap((container) => container.ports ?? []);
    const declared = port === "" ? (ports[0]?.containerPort ?? standard) : numberOf(port);
    const number = declared ?? ports.find(({ name }) => name === port)?.containerPort;
    if (number === undefined) {
      throw new TriremeError("BadRequest", `pod "${metadata.name}" has no port named "${port}"`);
    }
    return [this.checked({ node: spec.nodeName!, address, port: number, podUid: metadata.uid })];
  }

  /**
   * Returns up to {@link MAX_TARGETS} ready endpoints of a Service port, in random order. `port` is a number or name,
   * and may be empty for a single-port Service. Throws ServiceUnavailable.
   */
  ofService(service: Service, port: string): DialTarget[] {
    const { name, namespace } = service.metadata;
    const number = numberOf(port);
    const ports = service.spec.ports ?? [];
    const found =
      port === "" && ports.length === 1
        ? ports[0]
        : ports.find((one) => (number === undefined ? (one.name ?? "") === port : one.port === number));
    if (found === undefined && number !== undefined) {
      throw new TriremeError("ServiceUnavailable", `no service port ${number} found for service "${name}"`);
    }
    const slices = [...this.cache.of(ENDPOINTSLICES).range(`${namespace}/`)]
      .map(({ object }) => object as EndpointSlice)
      .filter(({ metadata }) => metadata.labels?.["kubernetes.io/service-name"] === name);
    const endpoints = found === undefined ? [] : slices.flatMap((slice) => readyEndpoints(slice, found.name ?? ""));
    if (endpoints.length === 0) {
      const names = ports.map((one) => one.name ?? one.port);
      const hint = found === undefined && ports.length > 0 ? `: choose one of its ports: ${names.join(", ")}` : "";
      throw new TriremeError("ServiceUnavailable", `no endpoints available for service "${name}"${hint}`, {
        reason: "NoEndpoints",
      });
    }
    const first = this.indexIn(endpoints);
    const targets = Array.from({ length: MAX_TARGETS }, (_, i) => {
      const { endpoint, port: target } = endpoints[(first + i) % endpoints.length]!;
      return this.targetOf(endpoint, target);
    });
    return [...new Map(targets.map((target) => [`${target.node} ${target.address}`, target])).values()];
  }

  /** Returns the dial target for a port on a node. Throws BadRequest, or ServiceUnavailable without a node IP. */
  ofNode(node: Node, port: number): DialTarget[] {
    const address = node.status?.addresses?.find(({ type }) => type === "InternalIP")?.address;
    if (address !== undefined) return [this.checked({ node: node.metadata.name, address, port })];
    throw new TriremeError("ServiceUnavailable", `node "${node.metadata.name}" has no InternalIP address`);
  }

  /** Picks the node to dial from: the endpoint's own node if known, otherwise a random Ready node. */
  private targetOf({ addresses, nodeName = "", targetRef }: Endpoint, port: number): DialTarget {
    const address = addresses?.[0] ?? "";
    const nodes = this.cache.of(NODES);
    const podUid = targetRef?.kind === "Pod" ? targetRef.uid : undefined;
    if (nodes.get(nodeName) !== undefined) return this.checked({ node: nodeName, address, port, podUid });
    const ready = [...nodes.range("")].map(({ object }) => object as Node).filter(isNodeReady);
    const node = ready[this.indexIn(ready)];
    if (node !== undefined) return this.checked({ node: node.metadata.name, address, port });
    throw new TriremeError("ServiceUnavailable", "no Ready node is available to connect to the service");
  }

  /** Throws BadRequest for addresses that users may not reach. */
  private checked(target: DialTarget): DialTarget {
    const address = parseIpv4(target.address);
    const port = parsePort(target.port);
    if (address === undefined || port === undefined) {
      throw new TriremeError("BadRequest", `address not allowed: ${target.address}:${target.port}`);
    }
    const machines = machineAddresses(this.cache);
    const problem = proxyProblem(address, port, (one) => machines.has(one));
    if (problem !== undefined) throw new TriremeError("BadRequest", problem);
    return target;
  }

  private indexIn(all: readonly unknown[]): number {
    return Math.floor(this.random() * all.length);
  }
}

function readyEndpoints(
  { addressType, endpoints = [], ports = [] }: EndpointSlice,
  portName: string,
): { readonly endpoint: Endpoint; readonly port: number }[] {
  const port = ports.find(({ name = "", protocol = "TCP" }) => name === portName && protocol === "TCP")?.port;
  if (port === undefined || addressType !== "IPv4") return [];
  return endpoints.filter(({ conditions }) => conditions?.ready ?? true).map((endpoint) => ({ endpoint, port }));
}

/** Parses a numeric port. Returns undefined for a named port. */
function numberOf(port: string): number | undefined {
  return /^[0-9]{1,5}$/.test(port) ? Number(port) : undefined;
}
