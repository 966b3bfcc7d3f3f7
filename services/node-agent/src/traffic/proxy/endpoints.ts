import {
  type Endpoint,
  type EndpointSlice,
  type Ipv4,
  type Port,
  type ServicePort,
  isUnicastIpv4,
  parseIpv4,
  parsePort,
} from "@trireme/api";
import type { Report } from "./fault.ts";
import { type NodeNetwork, isPodAddress, isPrivatePort } from "./node-network.ts";

/** One endpoint of a Service's port. */
export interface Target {
  readonly ip: Ipv4;
  readonly port: Port;
  readonly isTerminating?: true;
}

/** A target and its topology hints. */
export interface Entry<T = Target> {
  readonly target: T;
  readonly hints?: Endpoint["hints"];
}

/**
 * Maximum targets per Service port. More would delay rule updates for all Services by seconds. Kubernetes itself
 * supports a few thousand endpoints per Service.
 */
const MAX_TARGETS = 10_000;

/**
 * Returns the endpoints eligible for new connections: ready endpoints or, if there are none, terminating endpoints that
 * are still serving. If `node` is set, only endpoints on that node are considered.
 */
export function endpointsOf(
  slices: readonly EndpointSlice[],
  port: ServicePort,
  network: NodeNetwork,
  report: Report,
  node?: string,
): Entry[] {
  const ready = new Map<string, Entry>();
  const terminating = new Map<string, Entry>();
  for (const slice of slices) {
    const number = parsePort(portsOf(slice).get(portKey(port)));
    if (number === undefined) continue;
    for (const endpoint of slice.endpoints ?? []) {
      const text = endpoint.addresses?.[0];
      const pool = poolOf(endpoint);
      if (text === undefined || pool === undefined || (node !== undefined && endpoint.nodeName !== node)) continue;
      if (network.deadNodes?.includes(endpoint.nodeName ?? "")) continue;
      const ip = parseIpv4(text);
      if (ip === undefined || !isUnicastIpv4(ip)) {
        report(slice, "EndpointAddressIgnored", `endpoint address ${JSON.stringify(text)} is not routable`);
        continue;
      }
      if (isPrivatePort(network, ip, port.protocol ?? "TCP", number)) {
        report(slice, "EndpointAddressIgnored", `port ${number} of ${ip} is reserved for the cluster itself`);
        continue;
      }
      const { hints } = endpoint;
      const target: Target = { ip, port: number, ...(pool === "ready" ? {} : { isTerminating: true }) };
      const entry = { target, ...(hints === undefined ? {} : { hints }) };
      (pool === "ready" ? ready : terminating).set(`${ip}:${number}`, entry);
    }
  }
  const chosen = [...(ready.size > 0 ? ready : terminating).entries()].toSorted(([a], [b]) => (a < b ? -1 : 1));
  if (chosen.length > MAX_TARGETS && slices[0] !== undefined) {
    report(
      slices[0],
      "EndpointsIgnored",
      `port ${port.port} has ${chosen.length} endpoints, only ${MAX_TARGETS} are used`,
    );
  }
  return chosen.slice(0, MAX_TARGETS).map(([, entry]) => entry);
}

/** Returns the distinct addresses of all endpoints, whatever their conditions. */
export function addressesOf(slices: readonly EndpointSlice[]): Ipv4[] {
  const all = slices.flatMap(({ endpoints = [] }) =>
    endpoints.flatMap(({ addresses }) => parseIpv4(addresses?.[0]) ?? []),
  );
  return [...new Set(all)].toSorted().slice(0, MAX_TARGETS);
}

/** A target for the ports that a Service does not list. */
export type PodTarget = Pick<Target, "ip">;

/** Returns the ready pods or, if there are none, the pods that are not terminating. */
export function podsOf(slices: readonly EndpointSlice[], network: NodeNetwork): Entry<PodTarget>[] {
  const all = slices
    .flatMap(({ endpoints }) => endpoints ?? [])
    .flatMap((endpoint) => {
      const ip = parseIpv4(endpoint.addresses?.[0]);
      if (ip === undefined || !isPodAddress(network, ip) || endpoint.conditions?.terminating) return [];
      return { target: { ip }, hints: endpoint.hints, isReady: poolOf(endpoint) === "ready" };
    });
  const ready = all.filter(({ isReady }) => isReady);
  const distinct = new Map((ready.length > 0 ? ready : all).map((one) => [one.target.ip, one]));
  return [...distinct.values()].toSorted((a, b) => (a.target.ip < b.target.ip ? -1 : 1)).slice(0, MAX_TARGETS);
}

/**
 * Returns the targets that the topology hints select, preferring node hints over zone hints. As in kube-proxy, falls
 * back to all endpoints if any lacks a hint or no hint matches this node or zone.
 */
export function preferredTargets<T>(all: readonly Entry<T>[], node: string, zone: string | undefined): T[] {
  for (const [kind, name] of [
    ["forNodes", node],
    ["forZones", zone],
  ] as const) {
    if (!all.every(({ hints }) => (hints?.[kind]?.length ?? 0) > 0)) continue;
    const preferred = all.filter(({ hints }) => hints?.[kind]?.some((hint) => hint.name === name));
    if (preferred.length > 0) return preferred.map(({ target }) => target);
  }
  return all.map(({ target }) => target);
}

const portKey = ({ name = "", protocol = "TCP" }: { name?: string; protocol?: string }): string =>
  `${protocol} ${name}`;

const portsBySlice = new WeakMap<EndpointSlice, ReadonlyMap<string, number | undefined>>();

/** Returns the port numbers of a slice by {@link portKey}. Cached, because a Service can have hundreds of ports. */
function portsOf(slice: EndpointSlice): ReadonlyMap<string, number | undefined> {
  const known = portsBySlice.get(slice);
  if (known !== undefined) return known;
  const ports = new Map((slice.ports ?? []).toReversed().map((port) => [portKey(port), port.port]));
  portsBySlice.set(slice, ports);
  return ports;
}

function poolOf(endpoint: Endpoint): "ready" | "terminating" | undefined {
  const { ready, serving, terminating } = endpoint.conditions ?? {};
  if (ready ?? true) return "ready";
  return (serving ?? false) && (terminating ?? false) ? "terminating" : undefined;
}
