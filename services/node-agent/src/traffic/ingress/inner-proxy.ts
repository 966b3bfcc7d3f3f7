/** Renders the frontend and the backends for the connections from pods to the HTTP ports of Services. Pure. */
import type { IngressTarget } from "@trireme/contracts";
import type { HttpPort } from "../proxy/http-ports.ts";
import { balancedServers, serverLines } from "./balancing.ts";
import { countingRules } from "./counters.ts";
import { byVersion, keepAlive, textOf } from "./process.ts";
import { LOG_RULES, LOG_SETTINGS } from "./request-lines.ts";
import { BUSY, type Pool, shareRules } from "./shares.ts";
import type { Slots } from "./slots.ts";
import { backendRules, isWaitingTarget, waitingServers, withWaitingTarget } from "./waiting.ts";

export interface InnerProxy {
  /** The address and port to which nftables translates the connections. */
  readonly listener: string;
  readonly ports: readonly HttpPort[];
}

export const INNER_MAP = "inner.map";
/** Plain connections have no timeout. This is about the longest that haproxy accepts. */
const UNLIMITED = "24d";
/** A client that has sent no request by then may be waiting for its server, and gets a plain connection. */
const INSPECTION = "1s";
/** The start of an HTTP/2 connection. Every request of HTTP/1 is longer. */
const PREFACE = "PRI * HTTP/2.0";
const NAMESPACE = "var(sess.service),field(1,:)";

/** A pod receives the protocol that its client has sent. Haproxy needs a backend for each. */
const PROTOCOLS = ["h1", "h2", "tcp"] as const;

interface InnerTarget extends IngressTarget {
  readonly backend: HttpPort["backend"];
  readonly protocol: (typeof PROTOCOLS)[number];
}

/** No target of an Ingress has three colons after its namespace. */
const prefixOf = ({ backend: { service } }: HttpPort): string =>
  `${service.metadata.namespace}:::${service.metadata.name}`;

/** Returns the backends. Aliases share those of their Service. */
export function innerTargets(ports: readonly HttpPort[]): InnerTarget[] {
  return [...new Map(ports.map((one) => [prefixOf(one), one.backend]))].flatMap(([prefix, backend]) => {
    const { name, namespace } = backend.service.metadata;
    return PROTOCOLS.map((protocol) => ({
      name: `${prefix}:${protocol}`,
      // Plain connections are not counted.
      ...(protocol !== "tcp" && { service: `${namespace}/${name}` }),
      backend,
      options: {},
      protocol,
    }));
  });
}

export function innerMap({ ports }: InnerProxy): [name: string, content: string] {
  return [INNER_MAP, textOf(ports.map((one) => `${one.clusterIP}:${one.port} ${prefixOf(one)}`))];
}

export function innerSections(proxy: InnerProxy, pool: Pool, slotsOf: (name: string) => Slots): string[] {
  return [
    ...frontend(proxy.listener, pool),
    ...innerTargets(proxy.ports)
      .flatMap(withWaitingTarget)
      .flatMap((one) => backend(one, slotsOf(one.name), pool)),
  ];
}

/** The destination before its translation selects the Service. The kernel supplies it, so no client can forge it. */
function frontend(listener: string, pool: Pool): string[] {
  const starts = (pattern: string): string => `{ req.payload(0,0) -m reg '^${pattern}' }`;
  const isOpen = "!{ var(sess.protocol) -m found }";
  return [
    "frontend inner",
    "  mode tcp",
    // The bridge gets its address only with the node's first pod.
    `  bind ${listener} transparent`,
    `  timeout client ${UNLIMITED}`,
    `  timeout http-keep-alive ${UNLIMITED}`,
    ...keepAlive("clitcpka"),
    // After a reload, the old worker has stale endpoints, so an idle connection must not wait there for a request.
    ...byVersion(["  no option idle-close-on-response"]),
    ...LOG_SETTINGS,
    "  tcp-request session set-var(sess.port) dst_port",
    `  tcp-request session set-var(sess.service) dst,concat(:,sess.port),map_str(${INNER_MAP})`,
    "  tcp-request session reject unless { var(sess.service) -m found }",
    ...shareRules(NAMESPACE, "ingress", pool, "reject").map((rule) => `  tcp-request session ${rule}`),
    `  tcp-request inspect-delay ${INSPECTION}`,
    ...[
      `set-var(sess.protocol) str(tcp) if ${isOpen} { req.payload(0,1) -m found } !{ req.payload(0,1) -m reg ^[A-Z] }`,
      // Behind a project's own proxy, a visitor chooses the method, which must not select the backend.
      `set-var(sess.protocol) str(h2) if ${isOpen} { req.payload(0,${PREFACE.length}) -m str '${PREFACE}' }`,
      `set-var(sess.protocol) str(h1) if ${isOpen} ${starts(String.raw`\S+ \S+ HTTP/1\.[01]\r?\n`)}`,
      `set-var(sess.protocol) str(tcp) if ${isOpen}`,
    ].map((rule) => `  tcp-request content ${rule}`),
    ...backendRules("var(sess.service),concat(:,sess.protocol)"),
  ];
}

function backend(target: InnerTarget, slots: Slots, pool: Pool): string[] {
  const { name, protocol, service } = target;
  const head = [`backend ${name}`, `  timeout server ${UNLIMITED}`, `  timeout tunnel ${UNLIMITED}`];
  if (protocol === "tcp")
    return [
      ...head,
      "  mode tcp",
      "  no option abortonclose",
      "  retry-on conn-failure",
      "  balance leastconn",
      ...serverLines(slots, ""),
    ];
  const options = protocol === "h2" ? " proto h2" : "";
  return [
    ...head,
    // A pod may close an idle connection at any moment, and a POST on it could not be repeated.
    ...(protocol === "h1" ? ["  option http-server-close"] : []),
    // The frontend counts a connection once, but each of its streams takes buffers, which all namespaces share.
    ...(protocol === "h2"
      ? shareRules(NAMESPACE, "ingress", pool, BUSY, 2).map((rule) => `  http-request ${rule}`)
      : []),
    "  http-request set-var(txn.original) path",
    ...countingRules(service),
    ...LOG_RULES,
    ...(isWaitingTarget(target)
      ? waitingServers(slots, options)
      : balancedServers(target.backend.service, slots, options)),
  ];
}
