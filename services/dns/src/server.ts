import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type Socket, createServer } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { ReadBuffer, sleep } from "@trireme/base";
import { FairSet } from "@trireme/overload";
import { type Packet, encode } from "dns-packet";
import type { Logger } from "@trireme/telemetry";
import { resolveWithAliases } from "./aliases.ts";
import { type Forwarder, takeMessage, withLength } from "./forwarder.ts";
import {
  EDNS_BYTES,
  type Query,
  RCODE,
  encodeWithin,
  parseQuery,
  queryOf,
  responseOf,
  responseWithCode,
  withAnswers,
} from "./message.ts";
import type { DnsMetrics } from "./metrics.ts";
import { type Zone, nxdomain, tenantOf } from "./zone.ts";

/** Maximum number of TCP connections. When it is exceeded, the client with the most connections loses one. */
const MAX_TCP_CLIENTS = 256;
/** Maximum number of queries that wait for their turn. When it is exceeded, the client with the most loses one. */
const MAX_WAITING = 1024;
/** Maximum number of queries that one iteration of the event loop runs, and of datagrams that libuv reads in it. */
const MAX_BATCH = 32;
/**
 * The queries of another node's pods come from that node's address, so any tenant's names are answered. musl queries all
 * its servers at once. With this delay, it takes the response of its own node, which has identified the pod.
 */
const FALLBACK_DELAY_MS = 300;
const TCP_IDLE_MS = 10_000;
/** Maximum message size over TCP, limited by the two-byte length prefix. */
const MAX_TCP_BYTES = 65_535;

export interface DnsServerOptions {
  readonly address: string;
  readonly port: number;
  /** Whether an address may send queries. Others get no response, since the source of a datagram may be forged. */
  readonly isClient: (address: string) => boolean;
  /** Returns the namespace of a client, if it is a pod of this node. */
  readonly namespaceOf?: ((address: string) => string | undefined) | undefined;
  /** Returns undefined until the informers have synced. Queries then get SERVFAIL, so clients try the next server. */
  readonly zone: () => Zone | undefined;
  readonly forwarder: Forwarder;
  readonly metrics: DnsMetrics;
  readonly log: Logger;
}

/** Serves DNS over UDP and TCP. */
export class DnsServer {
  private readonly options: DnsServerOptions;
  private readonly udp = createSocket("udp4");
  private readonly tcp = createServer((socket) => this.onConnection(socket));
  private readonly clients = new FairSet<Socket>({ members: MAX_TCP_CLIENTS });
  private readonly waiting = new FairSet<(hasTurn: boolean) => void>({ members: MAX_WAITING });
  private isDispatching = false;
  private rotation = 0;

  constructor(options: DnsServerOptions) {
    this.options = options;
    this.udp.on("message", (bytes, { port, address }) => {
      if (bytes.length > EDNS_BYTES || !options.isClient(address)) return;
      this.enqueue(address, (hasTurn) => {
        const query = hasTurn ? parseQuery(bytes) : undefined;
        if (query === undefined) return;
        this.respond(query, bytes, "udp", address)
          .then((response) => this.udp.send(response, port, address))
          .catch((error: unknown) => this.onError(error));
      });
    });
  }

  async start(): Promise<void> {
    const { address, port } = this.options;
    await new Promise<void>((done, fail) => {
      this.udp.once("error", fail);
      this.udp.bind(port, address, done);
    });
    this.udp.removeAllListeners("error");
    this.udp.on("error", (error) => this.onError(error));
    await new Promise<void>((done, fail) => {
      this.tcp.once("error", fail);
      this.tcp.listen(port, address, done);
    });
  }

  async stop(): Promise<void> {
    this.udp.close();
    while (this.waiting.size > 0) this.waiting.shift()!(false);
    await new Promise<void>((done) => void this.tcp.close(() => done()));
  }

  private onError(error: unknown): void {
    this.options.log.error("failed to respond to query", { err: error });
  }

  private enqueue(source: string, run: (hasTurn: boolean) => void): void {
    this.waiting.add(run, source)?.(false);
    if (!this.isDispatching) void this.dispatch();
  }

  /**
   * Runs the waiting queries, round-robin by client. An iteration of the event loop usually runs fewer than it can
   * read, so a flood waits here, and not in the socket's buffer, which drops the queries of any client.
   */
  private async dispatch(): Promise<void> {
    this.isDispatching = true;
    while (this.waiting.size > 0) {
      const yieldedAt = performance.now();
      await nextTurn();
      await this.runNext();
      // A slow iteration, such as one that has rebuilt the zone, runs more queries.
      const deadline = performance.now() + (performance.now() - yieldedAt) / 16;
      for (let count = 1; count < MAX_BATCH && performance.now() < deadline; count++) await this.runNext();
    }
    this.isDispatching = false;
  }

  /** Resolves after the query has started, which over TCP takes a microtask. */
  private async runNext(): Promise<void> {
    this.waiting.shift()?.(true);
  }

  private onConnection(socket: Socket): void {
    const received = new ReadBuffer();
    const source = socket.remoteAddress ?? "";
    if (!this.options.isClient(source)) return void socket.destroy();
    this.clients.add(socket, source)?.destroy();
    socket.once("close", () => this.clients.delete(socket));
    socket.setTimeout(TCP_IDLE_MS, () => socket.destroy());
    socket.on("error", () => socket.destroy());
    const respondToAll = async (): Promise<void> => {
      for (let bytes = takeMessage(received); bytes !== undefined; bytes = takeMessage(received)) {
        const hasTurn = await new Promise<boolean>((resolve) => this.enqueue(source, resolve));
        const query = hasTurn ? parseQuery(bytes) : undefined;
        if (query === undefined || socket.destroyed) {
          socket.destroy();
          return;
        }
        const hasRoom = socket.write(withLength(await this.respond(query, bytes, "tcp", source)));
        if (socket.destroyed) return;
        // Apply backpressure if the client is not reading.
        if (!hasRoom) await Promise.race([once(socket, "drain"), once(socket, "close")]);
      }
    };
    socket.on("data", (chunk: Buffer) => {
      received.append(chunk);
      socket.pause();
      respondToAll().then(
        () => socket.resume(),
        (error: unknown) => {
          this.onError(error);
          socket.destroy();
        },
      );
    });
  }

  private async respond(query: Query, bytes: Buffer, protocol: "udp" | "tcp", source: string): Promise<Buffer> {
    const { metrics } = this.options;
    const started = performance.now();
    metrics.request(protocol, bytes.length);
    const { packet, target, isDelayed } = this.localResponse(query, source);
    if (isDelayed) await sleep(FALLBACK_DELAY_MS);
    const complete = packet && target ? await this.withAddresses(query, packet, target, protocol, source) : packet;
    const response =
      complete === undefined
        ? await this.forward(query, bytes, protocol, source)
        : encodeWithin(complete, protocol === "udp" ? query.maxBytes : MAX_TCP_BYTES);
    metrics.response(query, protocol, rcodeOf(response), performance.now() - started, response.length);
    return response;
  }

  /**
   * Answers from the cluster zone. `packet` is unset if the query must be forwarded. `target` is an external CNAME
   * target that still needs resolving.
   */
  private localResponse(query: Query, source: string): { packet?: Packet; target?: string; isDelayed?: boolean } {
    const opcode = ((query.packet.flags ?? 0) >> 11) & 0xf;
    if (opcode !== 0) return { packet: responseWithCode(query, RCODE.NOTIMP) };
    const zone = this.options.zone();
    if (zone === undefined) return { packet: responseWithCode(query, RCODE.SERVFAIL) };
    const tenant = tenantOf(zone, query.question.name);
    const client = tenant && this.options.namespaceOf?.(source);
    const isHidden = tenant !== undefined && client !== undefined && !zone.tenants.admits(tenant, client);
    const { result, ...target } = isHidden
      ? { result: nxdomain(zone) }
      : resolveWithAliases(zone, query.question, source);
    if (result.type === "notzone") return {};
    const isDelayed = tenant !== undefined && client === undefined && source !== this.options.address;
    return { packet: responseOf(query, result, this.rotation++), ...target, isDelayed };
  }

  /** Resolves an external CNAME target upstream and appends its addresses to the response. */
  private async withAddresses(
    query: Query,
    packet: Packet,
    name: string,
    protocol: "udp" | "tcp",
    source: string,
  ): Promise<Packet> {
    const bytes = queryOf({ ...query.question, name });
    const response = await this.forward(parseQuery(bytes)!, bytes, protocol, source);
    return withAnswers(packet, response) ?? responseWithCode(query, RCODE.SERVFAIL);
  }

  private async forward(query: Query, bytes: Buffer, protocol: "udp" | "tcp", source: string): Promise<Buffer> {
    const { forwarder, log, metrics } = this.options;
    const cached = forwarder.cached(query, bytes, protocol);
    metrics.cache(cached === undefined ? undefined : rcodeOf(cached));
    if (cached !== undefined) return cached;
    const started = performance.now();
    try {
      const response = await forwarder.forward(query, bytes, protocol, source);
      metrics.forwarded(performance.now() - started, rcodeOf(response));
      return response;
    } catch (error) {
      metrics.forwarded(performance.now() - started, undefined);
      log.debug("failed to forward query", { name: query.question.name, err: error });
      return encode(responseWithCode(query, RCODE.SERVFAIL));
    }
  }
}

function rcodeOf(response: Buffer): number {
  return response[3]! & 0xf;
}
