import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIP, isIPv6 } from "node:net";
import { type Port, parsePort } from "@trireme/api";
import { ReadBuffer, TriremeError } from "@trireme/base";
import type { StubDomain } from "@trireme/contracts";
import { FairSet } from "@trireme/overload";
import { ResponseCache } from "./cache.ts";
import type { Query } from "./message.ts";

/**
 * Maximum number of in-flight forwarded queries. When it is exceeded, the busiest client's oldest query fails with
 * SERVFAIL.
 */
const MAX_IN_FLIGHT = 512;
/** Per-server timeout and number of attempts. The total stays below the usual resolver timeout of 5 s. */
const TIMEOUT_MS = 1500;
const MAX_ATTEMPTS = 2;
const DNS_PORT = parsePort(53)!;

/** Returns the nameservers in a resolv.conf, excluding this server's own addresses to avoid a forwarding loop. */
export function nameserversOf(resolvConf: string, own: readonly string[]): Upstream[] {
  return resolvConf
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .flatMap(([word, server = ""]) => (word === "nameserver" && isIP(server) ? [server] : []))
    .filter((address) => !own.includes(address) && address !== "0.0.0.0" && address !== "::")
    .map((address) => ({ address, port: DNS_PORT }));
}

export interface Upstream {
  /** An IPv4 or IPv6 address. */
  readonly address: string;
  readonly port: Port;
}

/** Returns the servers of the most specific stub domain that contains a name, or undefined. Pure. */
export function stubServersOf(stubDomains: readonly StubDomain[], name: string): readonly Upstream[] | undefined {
  const wanted = `.${name.toLowerCase().replace(/\.$/, "")}`;
  const found = stubDomains.filter(({ domain }) => wanted.endsWith(`.${domain}`));
  return found.toSorted((a, b) => b.domain.length - a.domain.length)[0]?.servers;
}

/** Forwards queries for names outside the cluster zone to upstream servers and caches the responses. */
export class Forwarder {
  private servers: readonly Upstream[];
  private readonly now: () => number;
  private readonly isClusterDns: (address: string) => boolean;
  private readonly inFlight = new FairSet<AbortController>({ members: MAX_IN_FLIGHT });
  private stubDomains: readonly StubDomain[] = [];
  private cache = new ResponseCache();

  /**
   * `servers` are in order of preference and `now` returns milliseconds. Servers that match `isClusterDns` are skipped
   * to avoid forwarding loops.
   */
  constructor(servers: readonly Upstream[], now: () => number, isClusterDns = (_address: string): boolean => false) {
    this.servers = servers;
    this.now = now;
    this.isClusterDns = isClusterDns;
  }

  setServers(servers: readonly Upstream[]): void {
    this.servers = servers;
    this.cache = new ResponseCache();
  }

  setStubDomains(stubDomains: readonly StubDomain[]): void {
    this.stubDomains = stubDomains;
    // Drop responses cached from the previous servers.
    this.cache = new ResponseCache();
  }

  /** Returns the cached response to a query, if there is a usable one. */
  cached(query: Query, bytes: Buffer, protocol: "udp" | "tcp"): Buffer | undefined {
    const response = this.cache.get(query, bytes, this.now());
    return protocol === "tcp" || (response?.length ?? 0) <= query.maxBytes ? response : undefined;
  }

  /**
   * Forwards a query upstream and returns the response. `source` is the client's address. Throws if no server responds
   * in time or if the client has too many queries in flight.
   */
  async forward(query: Query, bytes: Buffer, protocol: "udp" | "tcp", source: string): Promise<Buffer> {
    const { cache } = this;
    const configured = stubServersOf(this.stubDomains, query.question.name) ?? this.servers;
    const servers = configured.filter(({ address }) => !this.isClusterDns(address));
    const call = new AbortController();
    this.inFlight.add(call, source)?.abort();
    try {
      for (const server of servers.slice(0, MAX_ATTEMPTS)) {
        const response = await (protocol === "udp" ? queryUdp : queryTcp)(bytes, server, call.signal);
        if (response !== undefined) {
          cache.set(query, bytes, response, this.now(), source);
          return response;
        }
        if (call.signal.aborted) throw new TriremeError("TooManyRequests", "too many forwarded queries");
      }
    } finally {
      this.inFlight.delete(call);
    }
    throw new TriremeError("Timeout", "no upstream server responded");
  }
}

/** Returns the response, or undefined on error, timeout or abort. */
function queryUdp(query: Buffer, { address, port }: Upstream, signal: AbortSignal): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
    // Randomize the query ID to guard against spoofing. The client's ID is restored in the response.
    const id = randomInt(0x10000);
    const sent = Buffer.from(query);
    sent.writeUInt16BE(id, 0);
    const finish = (response: Buffer | undefined): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", onAbort);
      socket.close();
      resolve(response);
    };
    const onAbort = (): void => finish(undefined);
    const timer = setTimeout(onAbort, TIMEOUT_MS);
    signal.addEventListener("abort", onAbort);
    socket.on("error", () => finish(undefined));
    socket.on("message", (message) => {
      if (message.length < 12 || message.readUInt16BE(0) !== id) return;
      message.writeUInt16BE(query.readUInt16BE(0), 0);
      finish(message);
    });
    // A connected socket only receives from its server, and reports a closed port as an error.
    socket.on("connect", () => socket.send(sent)).connect(port, address);
  });
}

function queryTcp(query: Buffer, { address, port }: Upstream, signal: AbortSignal): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port });
    const received = new ReadBuffer();
    const finish = (response: Buffer | undefined): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", onAbort);
      socket.destroy();
      resolve(response);
    };
    const onAbort = (): void => finish(undefined);
    const timer = setTimeout(onAbort, TIMEOUT_MS);
    signal.addEventListener("abort", onAbort);
    socket.on("error", () => finish(undefined));
    socket.on("close", () => finish(undefined));
    socket.on("connect", () => socket.write(withLength(query)));
    socket.on("data", (chunk: Buffer) => {
      received.append(chunk);
      const response = takeMessage(received);
      if (response !== undefined) finish(response);
    });
  });
}

/** Takes the next message of a TCP connection. Returns undefined while it is incomplete. */
export function takeMessage(received: ReadBuffer): Buffer | undefined {
  const { bytes } = received;
  if (bytes.length < 2 || bytes.length < bytes.readUInt16BE(0) + 2) return undefined;
  return Buffer.from(received.take(bytes.readUInt16BE(0) + 2).subarray(2));
}

/** Prepends the length of a message, as DNS over TCP requires. */
export function withLength(message: Buffer): Buffer {
  const length = Buffer.alloc(2);
  length.writeUInt16BE(message.length);
  return Buffer.concat([length, message]);
}
