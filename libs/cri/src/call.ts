import { Metadata, status as grpcStatus } from "@grpc/grpc-js";
import type { CallOptions, ClientReadableStream, ClientUnaryCall, ServiceError } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { ErrorCode } from "@trireme/base";

/**
 * Called after each CRI call with the kubelet operation name (e.g. `run_podsandbox`), its duration and whether it
 * failed.
 */
export type CallObserver = (operation: string, seconds: number, failed: boolean) => void;

const CODES: Readonly<Record<number, ErrorCode>> = {
  [grpcStatus.CANCELLED]: "Cancelled",
  [grpcStatus.INVALID_ARGUMENT]: "BadRequest",
  [grpcStatus.DEADLINE_EXCEEDED]: "Timeout",
  [grpcStatus.NOT_FOUND]: "NotFound",
  [grpcStatus.ALREADY_EXISTS]: "AlreadyExists",
  [grpcStatus.PERMISSION_DENIED]: "Forbidden",
  [grpcStatus.RESOURCE_EXHAUSTED]: "TooManyRequests",
  [grpcStatus.FAILED_PRECONDITION]: "Conflict",
  [grpcStatus.UNIMPLEMENTED]: "MethodNotAllowed",
  [grpcStatus.UNAVAILABLE]: "ServiceUnavailable",
};

/** Converts a gRPC error. Keeps the runtime's message, which contains the cause. */
export function fromServiceError(error: ServiceError): TriremeError {
  return new TriremeError(CODES[error.code] ?? "InternalError", error.details || error.message, { cause: error });
}

/** Yields the responses of a streaming call, and throws a TriremeError if it fails. */
export async function* readStream<A>(stream: ClientReadableStream<A>): AsyncGenerator<A> {
  try {
    yield* stream as AsyncIterable<A>;
  } catch (thrown) {
    throw fromServiceError(thrown as ServiceError);
  } finally {
    stream.cancel();
  }
}

/** Timeout for read-only calls (list, status). */
export const READ_TIMEOUT_MS = 10_000;

export type Unary<Q, A> = (
  request: Q,
  metadata: Metadata,
  options: Partial<CallOptions>,
  callback: (error: ServiceError | null, response: A) => void,
) => ClientUnaryCall;

export type Call = <Q, A>(
  operation: string,
  timeoutMs: number,
  method: Unary<Q, A>,
  request: Q,
  signal?: AbortSignal,
) => Promise<A>;

/** Returns the named method, bound to its client. */
export type Methods<C> = <K extends keyof C>(name: K) => C[K];

export function methodsOf<C>(client: C): Methods<C> {
  return <K extends keyof C>(name: K): C[K] => (client[name] as unknown as { bind(self: unknown): C[K] }).bind(client);
}

/** Returns gRPC metadata for containerd's native APIs. `lease`, if set, protects content from garbage collection. */
export function metadataOf(lease?: string): Metadata {
  const metadata = new Metadata();
  metadata.set("containerd-namespace", "k8s.io");
  if (lease !== undefined) metadata.set("containerd-lease", lease);
  return metadata;
}

/** Returns a function that calls a method with a timeout and rejects with a TriremeError. */
export function createCall(observe?: CallObserver): Call {
  const metadata = metadataOf();
  return (operation, timeoutMs, method, request, signal) => {
    const started = performance.now();
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const cancel = (): void => call.cancel();
      signal?.addEventListener("abort", cancel);
      const call = method(request, metadata, { deadline: Date.now() + timeoutMs }, (error, response) => {
        signal?.removeEventListener("abort", cancel);
        observe?.(operation, (performance.now() - started) / 1000, error !== null);
        if (error !== null) reject(fromServiceError(error));
        else resolve(response);
      });
    });
  };
}
