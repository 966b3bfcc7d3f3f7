import { Duplex } from "node:stream";
import { type ConnectionOptions, type TLSSocket, connect as connectTls } from "node:tls";
import { type ClientDuplexStream, type ServiceError, status } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { DialRequest, DialResponse } from "@trireme/proto/trireme/node/v1/node";
import { type Agents, firstResponse, fromAgent } from "./agents.ts";

/** A TCP address, and the node to dial it from. */
export interface DialTarget {
  readonly node: string;
  readonly address: string;
  readonly port: number;
  /** The pod that must have the address. Its status is stale after a restart of the node. */
  readonly podUid?: string | undefined;
}

/** Maximum time for an agent to connect. The agent normally times out first, with a more specific error. */
const OPEN_TIMEOUT_MS = 8000;

const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Maximum message size. Larger writes are split. */
const SLICE_BYTES = 64 * 1024;

const EMPTY = Buffer.alloc(0);

/**
 * Opens TCP connections to pods and Services. Servers have no route to the pod network, so connections are tunneled
 * through a node's agent. To send an HTTP request, pass the connection to `http.request` as `createConnection: () =>
 * connection`, and destroy it afterwards.
 */
export class Dialer {
  private readonly agents: Pick<Agents, "of">;
  private readonly openTimeoutMs: number;

  constructor(agents: Pick<Agents, "of">, openTimeoutMs = OPEN_TIMEOUT_MS) {
    this.agents = agents;
    this.openTimeoutMs = openTimeoutMs;
  }

  /**
   * Tries each target in turn until one connects. Throws TooManyRequests, or ServiceUnavailable with the last error.
   * Aborting `signal` closes the connection.
   */
  async dial(targets: readonly DialTarget[], signal: AbortSignal): Promise<Duplex> {
    let failure: unknown = new TriremeError("ServiceUnavailable", "no endpoints available", { reason: "NoEndpoints" });
    for (const target of targets) {
      try {
        return await this.open(target, signal);
      } catch (thrown) {
        signal.throwIfAborted();
        failure = thrown;
      }
    }
    throw failure;
  }

  private async open(target: DialTarget, signal: AbortSignal): Promise<Duplex> {
    const client = await this.agents.of(target.node);
    signal.throwIfAborted();
    const call = client.dial();
    // Errors surface on the returned connection. This listener only prevents an uncaught exception.
    call.on("error", () => undefined);
    const abort = (): void => call.cancel();
    signal.addEventListener("abort", abort, { once: true });
    const timer = setTimeout(abort, this.openTimeoutMs);
    try {
      call.write({ open: { address: target.address, port: target.port, podUid: target.podUid ?? "" }, data: EMPTY });
      const { opened } = await firstResponse(call);
      if (opened?.errorCode !== "") throw unreachable(target, opened?.errorCode ?? "EPROTO");
      const connection = new DialedConnection(call, target);
      connection.once("close", () => signal.removeEventListener("abort", abort));
      return connection;
    } catch (thrown) {
      call.cancel();
      signal.removeEventListener("abort", abort);
      throw thrown instanceof TriremeError ? thrown : fromDial(target, thrown as ServiceError);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Performs a TLS handshake over `connection`, verifying the certificate by default. Throws ServiceUnavailable. */
export function secure(connection: Duplex, options: ConnectionOptions): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connectTls({ ...options, socket: connection });
    // Prevents an uncaught exception, as on the underlying connection.
    socket.on("error", () => undefined);
    const timer = setTimeout(() => socket.destroy(new Error("TLS handshake timeout")), HANDSHAKE_TIMEOUT_MS);
    const fail = (cause?: Error): void => {
      clearTimeout(timer);
      connection.destroy();
      const reason = cause?.message ?? "the connection was closed";
      reject(new TriremeError("ServiceUnavailable", `error trying to reach service: tls: ${reason}`, { cause }));
    };
    socket.once("error", fail);
    socket.once("close", fail);
    socket.once("secureConnect", () => {
      clearTimeout(timer);
      socket.off("error", fail);
      socket.off("close", fail);
      socket.once("close", () => connection.destroy());
      resolve(socket);
    });
  });
}

/** Adapts a `Dial` gRPC call to a duplex byte stream. */
class DialedConnection extends Duplex {
  private readonly call: ClientDuplexStream<DialRequest, DialResponse>;

  constructor(call: ClientDuplexStream<DialRequest, DialResponse>, target: DialTarget) {
    super();
    this.call = call;
    // An upgraded connection may fail with no other error listener attached, which would crash the process.
    this.on("error", () => undefined);
    let isEnded = false;
    call.on("data", ({ data, end }: DialResponse) => {
      if (data.length > 0 && !this.push(data)) call.pause();
      if (!end) return;
      isEnded = true;
      this.push(null);
    });
    call.on("error", (error) => this.destroy(fromDial(target, error as ServiceError)));
    call.on("end", () => {
      if (!isEnded) this.destroy(unreachable(target, "ECONNRESET"));
    });
  }

  override _read(): void {
    this.call.resume();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    for (let at = 0; ; at += SLICE_BYTES) {
      const isLast = at + SLICE_BYTES >= chunk.length;
      this.call.write({ data: chunk.subarray(at, at + SLICE_BYTES) }, isLast ? done : undefined);
      if (isLast) return;
    }
  }

  override _final(done: () => void): void {
    this.call.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    // Do not cancel after a clean shutdown: the agent flushes the remaining data and then closes the call itself.
    if (!this.readableEnded || !this.writableFinished) this.call.cancel();
    done(error);
  }
}

/** System error messages in Go's wording, so that they match the errors Kubernetes users search for. */
const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  ECONNRESET: "read: connection reset by peer",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "i/o timeout",
};

function unreachable({ address, port }: DialTarget, errorCode: string): TriremeError {
  const reason = REASONS[errorCode] ?? errorCode;
  return new TriremeError(
    "ServiceUnavailable",
    `error trying to reach service: dial tcp ${address}:${port}: ${reason}`,
  );
}

function fromDial(target: DialTarget, error: ServiceError): TriremeError {
  if (error.code === status.ABORTED) return unreachable(target, error.details);
  return fromAgent(target.node, error, `connect to ${target.address}:${target.port}`);
}
