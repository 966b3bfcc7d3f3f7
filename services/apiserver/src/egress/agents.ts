import { once } from "node:events";
import { type Socket, connect } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { TriremeError, afterIterations, systemClock } from "@trireme/base";
import { NODES, type Node, type Pod, type Resource, isNodeReady } from "@trireme/api";
import { NodeServiceClient } from "@trireme/proto/trireme/node/v1/node";
import { type ClientReadableStream, type ServiceError, connectivityState, experimental, status } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS, LiveIdentity, checkAgent, clientAuthoritiesOf } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { ObjectStore } from "../registry/object-store.ts";

const AGENT_PORT = 10251;

/** Connection timeout. Established streams have no time limit. */
const CONNECT_TIMEOUT_MS = 3000;

/** The further time for the handshakes with a ready node that has not refused the connection. It may only be busy. */
const BUSY_TIMEOUT_MS = 7000;

/** Timeout for reading the certificate of a server that is not the expected agent. */
const PROBE_TIMEOUT_MS = 1000;

/** gRPC channel options: reconnect to a restarted node within a second, and detect dead nodes on idle streams. */
const CHANNEL = {
  ...GRPC_TO_ADDRESS,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
  "grpc.keepalive_time_ms": 10_000,
  // Expires during a stall of this process too, and ends all logs and exec sessions of the node.
  "grpc.keepalive_timeout_ms": 20_000,
  // Shorter than a reboot. A node that loses power sends no reset, so the next call on an old connection would fail.
  "grpc.client_idle_timeout_ms": 2000,
};

/** Maximum number of cached agent connections (one per node). The oldest is closed when the limit is exceeded. */
const MAX_CONNECTIONS = 256;

/** Connections to agents, shared by all logs and streams. */
export class Agents {
  private readonly objects: ObjectStore;
  private readonly pkiDir: string;
  private readonly log: Logger;
  /** The client certificate for agents, loaded on first use. New connections pick up renewals. */
  private identity: LiveIdentity | undefined;
  private readonly connections = new Map<string, NodeServiceClient>();

  constructor(objects: ObjectStore, pkiDir: string, log: Logger) {
    this.objects = objects;
    this.pkiDir = pkiDir;
    this.log = log;
  }

  /**
   * Returns a connected client for a node's agent. Throws ServiceUnavailable if it is unreachable, BadGateway if the
   * certificate is another node's. A caller that cannot turn to another node sets `waitsIfBusy`.
   */
  async of(nodeName: string, { waitsIfBusy = false } = {}): Promise<NodeServiceClient> {
    const stored = await this.objects.cachedOrFresh({
      resource: NODES as Resource,
      namespace: undefined,
      name: nodeName,
    });
    const node = stored?.object as Node | undefined;
    const address = node?.status?.addresses?.find((one) => one.type === "InternalIP");
    if (node === undefined || address === undefined) {
      throw new TriremeError("ServiceUnavailable", `node "${nodeName}" has no InternalIP address`);
    }
    const client = this.connection(nodeName, address.address);
    let failure = await connectionFailure(client, CONNECT_TIMEOUT_MS);
    const isConnecting = client.getChannel().getConnectivityState(false) === connectivityState.CONNECTING;
    if (waitsIfBusy && isConnecting && isNodeReady(node)) failure = await connectionFailure(client, BUSY_TIMEOUT_MS);
    if (failure === undefined) return client;
    const problem = await certificateProblemAt(nodeName, address.address, this.tls().ca);
    if (problem === undefined) throw unreachable(nodeName, failure);
    throw new TriremeError(
      "BadGateway",
      `the server at the address of node "${nodeName}" is not its agent: ${problem}`,
      {
        cause: failure,
      },
    );
  }

  /** Returns TLS options for connecting to a node's agent outside of gRPC, such as to its HTTPS port. */
  tlsOf(node: string, address: string): ConnectionOptions {
    const { ca, cert, key } = this.tls();
    return {
      ca,
      cert,
      key,
      host: address,
      checkServerIdentity: (host, certificate) => checkAgent(node, host, certificate),
    };
  }

  close(): void {
    for (const client of this.connections.values()) client.close();
    this.connections.clear();
    this.identity?.close();
    this.identity = undefined;
  }

  private tls(): LiveIdentity {
    if (this.identity !== undefined) return this.identity;
    // Also trust the cluster CA, which signed node certificates before the node CA existed. It signs other identities
    // too, so `checkAgent` verifies the node name.
    const ca = clientAuthoritiesOf(this.pkiDir);
    this.identity = new LiveIdentity({ dir: this.pkiDir, name: "apiserver-client", ca }, (err) => {
      this.log.error("failed to reload the client certificate for agents, keeping the previous one", { err });
    });
    // Agents close the connections of a dropped CA. The idle timeout closes these once their calls have ended.
    this.identity.onChange(() => this.connections.clear());
    return this.identity;
  }

  private connection(node: string, address: string): NodeServiceClient {
    const key = `${node} ${address}`;
    const known = this.connections.get(key);
    if (known !== undefined && known.getChannel().getConnectivityState(false) !== connectivityState.IDLE) return known;
    // grpc-js keeps the socket of an idle channel for up to 10 s, and would use it again. It shares none with a new channel.
    known?.close();
    const tls = this.tls();
    const secure = experimental.createCertificateProviderChannelCredentials(tls, tls, {
      checkServerIdentity: (_, certificate) => checkAgent(node, address, certificate),
    });
    const client = new NodeServiceClient(`${address}:${AGENT_PORT}`, secure, CHANNEL);
    this.connections.set(key, client);
    for (const [oldest, connection] of this.connections) {
      if (this.connections.size <= MAX_CONNECTIONS) break;
      connection.close();
      this.connections.delete(oldest);
    }
    return client;
  }
}

/** Returns undefined once the client is connected, or an error after `timeoutMs`. */
function connectionFailure(client: NodeServiceClient, timeoutMs: number): Promise<Error | undefined> {
  return new Promise((resolve) => client.waitForReady(Date.now() + timeoutMs, (error) => resolve(error ?? undefined)));
}

/**
 * Returns why the certificate served at an address is invalid, or undefined if it is valid or the address is
 * unreachable. Sends no client certificate.
 */
function certificateProblemAt(node: string, host: string, ca: Buffer): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connectTls({ host, port: AGENT_PORT, ca, rejectUnauthorized: false });
    const done = (problem?: string): void => {
      socket.destroy();
      resolve(problem);
    };
    socket.setTimeout(PROBE_TIMEOUT_MS, () => done());
    socket.once("error", () => done());
    socket.once("secureConnect", () => {
      // Ignore a SAN mismatch here, because `checkAgent` verifies the address.
      // oxlint-disable-next-line no-restricted-properties -- a client that sends nothing
      const known = socket.authorized || String(socket.authorizationError) === "ERR_TLS_CERT_ALTNAME_INVALID";
      if (!known) return done(`its certificate is not valid in this cluster (${String(socket.authorizationError)})`);
      // oxlint-disable-next-line no-restricted-properties -- a client that sends nothing
      done(checkAgent(node, host, socket.getPeerCertificate())?.message);
    });
  });
}

/** Opens a TCP connection to a port of an agent, which `signal` closes. Throws ServiceUnavailable. */
export async function connectToAgent(
  { address, node, port }: { readonly node: string; readonly address: string; readonly port: number },
  signal: AbortSignal,
): Promise<Socket> {
  const socket = connect({ host: address, port, signal, noDelay: true });
  const cancel = afterIterations(systemClock, CONNECT_TIMEOUT_MS, () => socket.destroy(new Error("i/o timeout")));
  try {
    await once(socket, "connect");
    return socket;
  } catch (cause) {
    throw unreachable(node, cause);
  } finally {
    cancel();
  }
}

function unreachable(node: string, cause: unknown): TriremeError {
  return new TriremeError("ServiceUnavailable", `the agent of node "${node}" is unreachable; is the node Ready?`, {
    cause,
  });
}

/** grpc-js reports a non-gRPC response as an oversized message. */
const MESSAGE_TOO_LARGE = /^Received message larger than max/;

/** Whether an error shows that the server is not an agent. */
function isNotAgent(error: ServiceError): boolean {
  if (error.code === status.RESOURCE_EXHAUSTED) return MESSAGE_TOO_LARGE.test(error.details);
  return error.code === status.UNKNOWN || error.code === status.UNIMPLEMENTED;
}

/** The error for a server that is not an agent. It omits the response, which clients must not see. */
function notAgentError(node: string, cause: Error): TriremeError {
  return new TriremeError("BadGateway", `the server at the agent port of node "${node}" is not an agent`, {
    cause,
  });
}

/** Converts a gRPC error from an agent to an API error. `action` describes the call in the message. */
export function fromAgent(node: string, error: ServiceError, action: string): TriremeError {
  const cause = { cause: error };
  if (isNotAgent(error)) return notAgentError(node, error);
  switch (error.code) {
    case status.NOT_FOUND:
      return new TriremeError("NotFound", error.details, cause);
    case status.FAILED_PRECONDITION:
    case status.INVALID_ARGUMENT:
      return new TriremeError("BadRequest", error.details, cause);
    case status.RESOURCE_EXHAUSTED:
      return new TriremeError("TooManyRequests", error.details, { ...cause, details: { retryAfterSeconds: 1 } });
    case status.UNAVAILABLE:
      return unreachable(node, error);
    case status.CANCELLED:
      return new TriremeError("BadGateway", `the agent of node "${node}" did not respond in time`, cause);
    default:
      return new TriremeError("InternalError", `failed to ${action} on node "${node}": ${error.message}`, cause);
  }
}

/** Waits for a call's first response message, then pauses the stream. */
export function firstResponse<T>(call: ClientReadableStream<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    call.once("data", (first: T) => {
      call.pause();
      resolve(first);
    });
    call.once("error", reject);
    call.once("end", () =>
      reject(new TriremeError("BadGateway", "the agent closed the stream before it was established")),
    );
  });
}

/** Returns the name of the requested or default container. Throws BadRequest, listing the valid names. */
export function containerOf(pod: Pod, requested: string): string {
  const spec = pod.spec!;
  const { containers, initContainers = [], ephemeralContainers = [] } = spec;
  const names = [...containers, ...initContainers, ...ephemeralContainers].map((one) => one.name);
  const choices = `choose one of: [${names.join(" ")}]`;
  if (requested !== "") {
    if (names.includes(requested)) return requested;
    throw new TriremeError(
      "BadRequest",
      `container ${requested} is not valid for pod ${pod.metadata.name}, ${choices}`,
    );
  }
  const annotated = pod.metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  if (annotated !== undefined && names.includes(annotated)) return annotated;
  if ((spec.containers ?? []).length === 1) return spec.containers![0]!.name;
  throw new TriremeError("BadRequest", `a container name must be specified for pod ${pod.metadata.name}, ${choices}`);
}
