import type { IncomingMessage } from "node:http";
import { request as httpRequest } from "node:http";
import type { Socket } from "node:net";
import { TriremeError } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { TunnelAttach, TunnelHeader, TunnelOpen, TunnelStreams } from "@trireme/proto/trireme/node/v1/node";
import { DIRECT_STREAMS, EXEC_USER } from "@trireme/contracts";
import type { RuntimePod } from "../../model/facts.ts";
import type { DirectStreams } from "../../runtime/direct-streams.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { openSession, relay } from "./session.ts";
import type { OpenedStream, StreamSource } from "./tunnel.ts";
import { type UserExecOptions, openUserExec } from "./user-exec.ts";

/** Timeout for a response from the runtime's local streaming server. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** Maximum length of a forwarded error message. */
const MAX_MESSAGE_BYTES = 1024;

type StreamingCri = Pick<Cri, "exec" | "attach" | "portForward">;

/** For the streams that the agent serves in place of the runtime. */
interface SessionOptions extends UserExecOptions {
  readonly direct: Pick<DirectStreams, "take">;
}

/** Opens exec, attach and port-forward streams: requests a URL from the runtime and upgrades a connection to it. */
export class PodStreams implements StreamSource {
  private readonly cri: StreamingCri;
  private readonly index: Pick<RuntimeIndex, "readPod">;
  private readonly sessions: SessionOptions | undefined;

  constructor(cri: StreamingCri, index: Pick<RuntimeIndex, "readPod">, sessions?: SessionOptions) {
    this.sessions = sessions;
    this.cri = cri;
    this.index = index;
  }

  async open(request: TunnelOpen, signal: AbortSignal): Promise<OpenedStream> {
    const pod = await this.index.readPod(request.podUid);
    if (pod === undefined) throw new TriremeError("NotFound", `pod "${request.pod}" is not running on this node`);
    const { attach, exec } = request;
    if (this.sessions && exec?.command[0]?.startsWith(EXEC_USER))
      return openUserExec(this.sessions, pod.uid, runningContainer(pod, exec.container), exec);
    const direct = this.sessions && attach && attachDirectly(this.sessions, pod, attach);
    if (direct !== undefined) return direct;
    const url = runtimeUrl(await urlOf(this.cri, pod, request));
    return upgrade(url, request.method, request.headers, signal);
  }
}

function hasDirectStreams({ pods }: SessionOptions, { uid }: RuntimePod, { container }: TunnelAttach): boolean {
  return pods
    .list()
    .some(({ metadata }) => metadata.uid === uid && metadata.annotations?.[DIRECT_STREAMS] === container);
}

/** Returns undefined if the runtime has the streams, as it does after a restart of the container. */
function attachDirectly(options: SessionOptions, pod: RuntimePod, request: TunnelAttach): OpenedStream | undefined {
  if (!hasDirectStreams(options, pod, request)) return undefined;
  const { direct, log } = options;
  const first = pod.containers.findLast(({ name }) => name === request.container);
  const attachment = first && direct.take(first.id);
  if (attachment === undefined) {
    if (pod.containers.some(({ attempt, name }) => name === request.container && attempt > 0)) return undefined;
    const reason = "another client has attached, none has attached in time, or the node's agent has restarted";
    throw new TriremeError("Conflict", `the output of pod "${pod.name}" is not available: ${reason}`);
  }
  return openSession(log, async (peer) => {
    await relay(log, peer, request.streams ?? NO_STREAMS, attachment).finally(() => attachment.detach());
    return attachment.exitCode;
  });
}

async function urlOf(cri: StreamingCri, pod: RuntimePod, request: TunnelOpen): Promise<string> {
  const { exec, attach, portForward } = request;
  if (exec !== undefined) {
    const containerId = runningContainer(pod, exec.container);
    return cri.exec({ containerId, cmd: exec.command, ...(exec.streams ?? NO_STREAMS) });
  }
  if (attach !== undefined) {
    return cri.attach({ containerId: runningContainer(pod, attach.container), ...(attach.streams ?? NO_STREAMS) });
  }
  if (portForward === undefined) throw new TriremeError("BadRequest", "the request has no stream type");
  const sandbox = pod.sandboxes.find((one) => one.ready);
  if (sandbox === undefined) throw new TriremeError("Conflict", `pod "${pod.name}" is not running`);
  return cri.portForward(sandbox.id, portForward.ports);
}

const NO_STREAMS: TunnelStreams = { stdin: false, stdout: false, stderr: false, tty: false };

/** Returns the id of the running instance of a container, or throws. */
function runningContainer(pod: RuntimePod, name: string): string {
  const newest = pod.containers.find((container) => container.name === name);
  if (newest?.state === "running") return newest.id;
  const reason = newest === undefined ? "it has not been created yet" : `its state is ${newest.state}`;
  throw new TriremeError("Conflict", `container "${name}" of pod "${pod.name}" is not running: ${reason}`);
}

/** Parses a streaming URL from the runtime. Only loopback is allowed, so that user input never leaves the machine. */
export function runtimeUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol === "http:" && ["127.0.0.1", "[::1]", "localhost"].includes(url.hostname)) return url;
  throw new TriremeError("InternalError", "the runtime's streaming server must listen on a loopback address");
}

function upgrade(
  url: URL,
  method: string,
  requested: readonly TunnelHeader[],
  signal: AbortSignal,
): Promise<OpenedStream> {
  const headers: Record<string, string | string[]> = { connection: "Upgrade" };
  for (const [name, values] of Map.groupBy(requested, (header) => header.name)) {
    headers[name] = values.length === 1 ? values[0]!.value : values.map((header) => header.value);
  }
  return new Promise((resolve, reject) => {
    const request = httpRequest(url, { method, headers, agent: false, signal });
    const failed = (cause: Error): void =>
      reject(new TriremeError("ServiceUnavailable", "the runtime's streaming server is not responding", { cause }));
    request.setTimeout(RESPONSE_TIMEOUT_MS, () => request.destroy(new Error("timeout")));
    request.on("error", failed);
    request.once("upgrade", (response: IncomingMessage, socket: Socket, head: Buffer) => {
      socket.setTimeout(0);
      resolve({ status: response.statusCode ?? 0, headers: pairsOf(response.rawHeaders), socket, head });
    });
    request.once("response", (response: IncomingMessage) => {
      readMessage(response).then((message) => {
        request.destroy();
        resolve({ status: response.statusCode ?? 0, message });
      }, failed);
    });
    request.end();
  });
}

async function readMessage(response: IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of response.setEncoding("utf8")) {
    text += String(chunk);
    if (text.length >= MAX_MESSAGE_BYTES) break;
  }
  return text.slice(0, MAX_MESSAGE_BYTES).trim();
}

function pairsOf(raw: readonly string[]): TunnelHeader[] {
  return raw.flatMap((name, i) => (i % 2 === 0 ? [{ name, value: raw[i + 1] ?? "" }] : []));
}
