import { type ServiceError, type handleUnaryCall, status } from "@grpc/grpc-js";
import type { StoreMetrics } from "../metrics.ts";
import { serverError } from "../errors.ts";
import { type Role, roleOf } from "./access.ts";
import { toServiceError } from "./status.ts";

/** Creates a unary handler that authorizes the caller, updates metrics and converts errors. */
export type Unary = <Q, A>(
  service: string,
  method: string,
  handle: (request: Q, role: Role) => Promise<A>,
  options?: {
    /** Whether a learner may serve the request. Follows etcd's rules. */
    readonly forLearners?: (request: Q) => boolean;
  },
) => handleUnaryCall<Q, A>;

export function createUnary(
  metrics: StoreMetrics,
  member: { readonly isLearner: boolean; readonly currentLeader: bigint },
): Unary {
  return (service, method, handle, options) => {
    const labels = { grpc_service: service, grpc_method: method, grpc_type: "unary" };
    const startedCounter = metrics.started.series(labels);
    const succeeded = metrics.requests.series({ ...labels, grpc_code: codeName(status.OK) });
    const seconds = metrics.requestSeconds.series(labels);
    return (call, callback) => {
      const started = performance.now();
      startedCounter.inc();
      const end = (): void => seconds.observe((performance.now() - started) / 1000);
      const fail = (thrown: unknown): void => {
        const error = toServiceError(thrown);
        metrics.requests.inc({ ...labels, grpc_code: codeName(error.code) });
        end();
        callback(error);
      };
      try {
        const role = roleOf(call);
        // As in etcd, a require-leader request fails immediately if there is no leader, even a serializable read.
        const requiresLeader = call.metadata.get("hasleader")[0] === "true";
        if (requiresLeader && member.currentLeader === 0n) throw serverError("noLeader");
        if (member.isLearner && options?.forLearners?.(call.request) !== true) throw serverError("notForLearners");
        handle(call.request, role).then((response) => {
          succeeded.inc();
          end();
          callback(null, response);
        }, fail);
      } catch (thrown) {
        fail(thrown);
      }
    };
  };
}

/** Records gRPC metrics for streams, counting each stream as one call with its final status code. */
export class StreamCounter {
  private readonly metrics: StoreMetrics;

  constructor(metrics: StoreMetrics) {
    this.metrics = metrics;
  }

  /** Records the start of a stream. Returns a function that records an error's status code and returns the error. */
  begin(
    stream: NodeJS.EventEmitter,
    service: string,
    method: string,
    type: "bidi_stream" | "server_stream",
  ): (error: { code: status; details: string }) => { code: status; details: string } {
    const labels = { grpc_service: service, grpc_method: method, grpc_type: type };
    this.metrics.started.inc(labels);
    let code: status = status.OK;
    let counted = false;
    const end = (): void => {
      if (counted) return;
      counted = true;
      this.metrics.requests.inc({ ...labels, grpc_code: codeName(code) });
    };
    stream.on("cancelled", () => {
      code = status.CANCELLED;
      end();
    });
    stream.on("error", (error: Partial<ServiceError>) => {
      code = error.code ?? status.UNKNOWN;
      end();
    });
    stream.on("close", end);
    stream.on("finish", end);
    return (error) => {
      code = error.code;
      return error;
    };
  }
}

/** Formats a status code as a gRPC metric label, for example `OutOfRange`. */
function codeName(code: status): string {
  if (code === status.OK) return "OK";
  return status[code]
    .split("_")
    .map((word) => word[0] + word.slice(1).toLowerCase())
    .join("");
}
