import { TriremeError } from "@trireme/base";
import { DIRECT_STREAMS, type KubeObject, type Pod, isPodTerminal } from "@trireme/api";
import type { TunnelOpen, TunnelOpened, TunnelRequest, TunnelResponse } from "@trireme/proto/trireme/node/v1/node";
import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";
import { containerOf, firstResponse, fromAgent, type Agents } from "./agents.ts";
import { isTrue } from "../request/query.ts";

/** Subresources of a pod that upgrade the connection. */
export type StreamKind = "exec" | "attach" | "portforward";

export function isStreamKind(subresource: string | undefined): subresource is StreamKind {
  return subresource === "exec" || subresource === "attach" || subresource === "portforward";
}

/** Whether a subresource is long-running: logs, streams and proxies. */
export function isLongRunningSubresource(subresource: string | undefined): boolean {
  return subresource === "log" || subresource === "proxy" || isStreamKind(subresource);
}

/** The newest exec/attach protocol that all runtimes support over SPDY. */
export const REMOTE_COMMAND = "v4.channel.k8s.io";
export const PORT_FORWARD = "portforward.k8s.io";

/** A stream into a pod after a successful upgrade. */
export interface Tunnel {
  readonly open: TunnelOpen;
  readonly opened: TunnelOpened;
  /** Carries SPDY/3.1 frames in both directions. */
  readonly call: ClientDuplexStream<TunnelRequest, TunnelResponse>;
}

/** Maximum time for an agent and its runtime to open a stream. */
const OPEN_TIMEOUT_MS = 15_000;

/** Maximum number of ports per request. */
const MAX_PORTS = 64;

/** Opens exec, attach and port-forward streams through the agent on the pod's node. */
export class PodStreams {
  private readonly agents: Pick<Agents, "of">;
  private readonly openTimeoutMs: number;

  constructor(agents: Pick<Agents, "of">, openTimeoutMs = OPEN_TIMEOUT_MS) {
    this.agents = agents;
    this.openTimeoutMs = openTimeoutMs;
  }

  /** Opens a stream using one of the offered protocols. On failure, rejects before any data is sent. */
  async open(
    object: KubeObject,
    kind: StreamKind,
    query: URLSearchParams,
    protocols: readonly string[],
    signal: AbortSignal,
  ): Promise<Tunnel> {
    const pod = object as Pod;
    const open = tunnelOpenOf(pod, kind, query, protocols);
    const nodeName = pod.spec?.nodeName ?? "";
    if (nodeName === "") throw notRunning(pod, "it has not been assigned to a node yet");
    const keepsOutput = kind === "attach" && pod.metadata.annotations?.[DIRECT_STREAMS] !== undefined;
    if (isPodTerminal(pod) && !keepsOutput) throw notRunning(pod, `its phase is ${pod.status?.phase}`);
    const client = await this.agents.of(nodeName, { waitsIfBusy: true });
    signal.throwIfAborted();
    const call = client.tunnel();
    // The failure surfaces when the stream ends. This listener prevents an uncaught exception.
    call.on("error", () => call.cancel());
    signal.addEventListener("abort", () => call.cancel(), { once: true });
    const timer = setTimeout(() => call.cancel(), this.openTimeoutMs);
    try {
      call.write({ open, data: NOTHING });
      const { opened } = await firstResponse(call);
      if (opened === undefined)
        throw new TriremeError("BadGateway", `the agent of node "${nodeName}" sent an empty response`);
      if (opened.status !== SWITCHING_PROTOCOLS) throw refused(nodeName, opened);
      return { open, opened, call };
    } catch (thrown) {
      call.cancel();
      throw thrown instanceof TriremeError ? thrown : fromAgent(nodeName, thrown as ServiceError, `open ${kind}`);
    } finally {
      clearTimeout(timer);
    }
  }
}

const NOTHING = Buffer.alloc(0);
const SWITCHING_PROTOCOLS = 101;

/** Builds the initial message that opens a tunnel on the agent. Throws BadRequest. */
export function tunnelOpenOf(
  pod: Pod,
  kind: StreamKind,
  query: URLSearchParams,
  protocols: readonly string[],
): TunnelOpen {
  const open: TunnelOpen = {
    namespace: pod.metadata.namespace!,
    pod: pod.metadata.name!,
    podUid: pod.metadata.uid!,
    method: "POST",
    headers: [
      { name: "upgrade", value: "SPDY/3.1" },
      ...protocols.map((value) => ({ name: "x-stream-protocol-version", value })),
    ],
  };
  if (kind === "portforward") return { ...open, portForward: { ports: portsOf(query) } };
  const container = containerOf(pod, query.get("container") ?? "");
  const tty = isTrue(query, "tty");
  // With a TTY, stderr is part of stdout. The runtime rejects requests for both.
  const streams = {
    stdin: isTrue(query, "stdin"),
    stdout: isTrue(query, "stdout"),
    stderr: isTrue(query, "stderr") && !tty,
  };
  if (!streams.stdin && !streams.stdout && !streams.stderr) {
    throw new TriremeError("BadRequest", "you must specify at least 1 of stdin, stdout, stderr");
  }
  if (kind === "attach") return { ...open, attach: { container, streams: { ...streams, tty } } };
  const command = query.getAll("command");
  if (command.length === 0) throw new TriremeError("BadRequest", "command: Required value");
  return { ...open, exec: { container, command, streams: { ...streams, tty } } };
}

/** Returns the PodExecOptions, PodAttachOptions or PodPortForwardOptions of a request, without zero values. */
export function streamOptionsOf(kind: StreamKind, query: URLSearchParams): object {
  const options =
    kind === "portforward"
      ? { ports: portsOf(query) }
      : {
          ...Object.fromEntries(["stdin", "stdout", "stderr", "tty"].map((name) => [name, isTrue(query, name)])),
          container: query.get("container"),
          command: kind === "exec" && query.getAll("command"),
        };
  const isSet = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value));
  return Object.fromEntries(Object.entries(options).filter(([, value]) => isSet(value)));
}

function portsOf(query: URLSearchParams): number[] {
  const texts = query.getAll("ports").flatMap((value) => value.split(","));
  if (texts.length > MAX_PORTS)
    throw new TriremeError("BadRequest", `ports: Too many: must have at most ${MAX_PORTS} items`);
  return texts.map((text) => {
    const port = /^[0-9]{1,5}$/.test(text) ? Number(text) : 0;
    if (port >= 1 && port <= 65_535) return port;
    throw new TriremeError("BadRequest", `ports: Invalid value: "${text}": must be between 1 and 65535`);
  });
}

function notRunning(pod: Pod, reason: string): TriremeError {
  return new TriremeError("BadRequest", `pod "${pod.metadata.name}" is not running: ${reason}`);
}

/**
 * Returns the error for an upgrade that the runtime rejected. Redirects are not followed, and only 4xx and 5xx messages
 * are passed on, so that a compromised node cannot redirect clients or feed them arbitrary responses.
 */
function refused(node: string, { status: code, message }: TunnelOpened): TriremeError {
  const reason = message === "" ? "" : `: ${message}`;
  if (code >= 400 && code < 500) {
    return new TriremeError("BadRequest", `the container runtime rejected the protocol (${code})${reason}`);
  }
  const what = code >= 500 ? reason : "";
  return new TriremeError(
    "BadGateway",
    `the container runtime of node "${node}" responded with status ${code} instead of a stream${what}`,
  );
}
