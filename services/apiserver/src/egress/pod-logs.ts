import { TriremeError } from "@trireme/base";
import type { KubeObject, Pod } from "@trireme/api";
import type { NodeServiceClient } from "@trireme/proto/trireme/node/v1/node";
import type { ServiceError } from "@grpc/grpc-js";
import { integerOf, isTrue } from "../request/query.ts";
import { type Agents, containerOf, fromAgent } from "./agents.ts";

/** Streams container logs from agents. */
export class PodLogs {
  private readonly agents: Pick<Agents, "of">;
  private readonly responseTimeoutMs: number;

  constructor(agents: Pick<Agents, "of">, responseTimeoutMs = RESPONSE_TIMEOUT_MS) {
    this.agents = agents;
    this.responseTimeoutMs = responseTimeoutMs;
  }

  /** Opens the log for a `pods/<name>/log` request. Rejects before any data is sent if the log is unavailable. */
  async open(object: KubeObject, query: URLSearchParams, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const pod = object as Pod;
    const container = containerOf(pod, query.get("container") ?? "");
    const request = requestOf(pod, container, query);
    const nodeName = pod.spec?.nodeName ?? "";
    if (nodeName === "") throw waiting(pod, container, "the pod has not been assigned to a node yet");
    const client = await this.agents.of(nodeName, { waitsIfBusy: true });
    signal.throwIfAborted();
    const call = client.logs(request);
    signal.addEventListener("abort", () => call.cancel(), { once: true });
    const pieces = call[Symbol.asyncIterator]() as AsyncIterator<{ data: Buffer }>;
    // Wait for the first chunk before starting the response, so that an error can still set the status code.
    const timer = setTimeout(() => call.cancel(), this.responseTimeoutMs);
    const first = await firstOf(pieces, isTrue(query, "follow"))
      .catch((thrown: unknown) => {
        throw fromAgent(nodeName, thrown as ServiceError, `read the log of container "${container}"`);
      })
      .finally(() => clearTimeout(timer));
    return limited(flow(first, pieces, signal), Number(request.limitBytes ?? Infinity), () => call.cancel());
  }
}

/** Timeout for the first chunk of a log without `follow`. */
const RESPONSE_TIMEOUT_MS = 15_000;

type Pending = { readonly piece: Promise<IteratorResult<{ data: Buffer }>> };

/** With `follow`, how long to wait for the first chunk before starting the response anyway. */
const FIRST_CHUNK_MS = 250;

async function firstOf(pieces: AsyncIterator<{ data: Buffer }>, follow: boolean): Promise<Pending> {
  const piece = pieces.next();
  if (!follow) await piece;
  else {
    const timeout = new Promise((resolve) => setTimeout(resolve, FIRST_CHUNK_MS).unref());
    await Promise.race([piece, timeout]);
    // Prevent an unhandled rejection until `flow` awaits this promise.
    piece.catch((thrown: unknown) => thrown);
  }
  return { piece };
}

async function* flow(
  first: Pending,
  pieces: AsyncIterator<{ data: Buffer }>,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  try {
    for (let piece = await first.piece; piece.done !== true; piece = await pieces.next()) yield piece.value.data;
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  }
}

/** Enforces `limitBytes`. Servers and controllers buffer such a log, and a compromised node can ignore the limit. */
async function* limited(chunks: AsyncIterable<Buffer>, limitBytes: number, cancel: () => void): AsyncGenerator<Buffer> {
  let left = limitBytes;
  for await (const chunk of chunks) {
    if (chunk.length > left) {
      cancel();
      yield chunk.subarray(0, left);
      return;
    }
    left -= chunk.length;
    yield chunk;
  }
}

function requestOf(pod: Pod, container: string, query: URLSearchParams): Parameters<NodeServiceClient["logs"]>[0] {
  const whole = (name: string, least: number): bigint | undefined => {
    const value = integerOf(query, name);
    if (value === undefined || value >= least) return value === undefined ? undefined : BigInt(value);
    const must = least === 0 ? "must be greater than or equal to 0" : "must be greater than 0";
    throw invalid(pod, `${name}: Invalid value: ${value}: ${must}`);
  };
  const sinceTime = query.get("sinceTime");
  const sinceMs = sinceTime === null ? undefined : Date.parse(sinceTime);
  if (Number.isNaN(sinceMs)) throw new TriremeError("BadRequest", `sinceTime: Invalid value: "${sinceTime}"`);
  const sinceSeconds = whole("sinceSeconds", 1);
  if (sinceSeconds !== undefined && sinceMs !== undefined) {
    throw invalid(pod, "at most one of `sinceTime` or `sinceSeconds` may be specified");
  }
  return {
    namespace: pod.metadata.namespace!,
    pod: pod.metadata.name!,
    podUid: pod.metadata.uid!,
    container,
    follow: isTrue(query, "follow"),
    previous: isTrue(query, "previous"),
    timestamps: isTrue(query, "timestamps"),
    tailLines: whole("tailLines", 0),
    sinceSeconds,
    sinceTimeMs: sinceMs === undefined ? undefined : BigInt(sinceMs),
    limitBytes: whole("limitBytes", 1),
  };
}

function invalid(pod: Pod, reason: string): TriremeError {
  return new TriremeError("Invalid", `PodLogOptions "${pod.metadata.name}" is invalid: ${reason}`);
}

function waiting(pod: Pod, container: string, reason: string): TriremeError {
  return new TriremeError(
    "BadRequest",
    `container "${container}" in pod "${pod.metadata.name}" is waiting to start: ${reason}`,
  );
}
