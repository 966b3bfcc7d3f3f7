import { Metadata, type ServiceError, credentials, status } from "@grpc/grpc-js";
import { HealthCheckResponse_ServingStatus, HealthClient } from "@trireme/proto/grpc/health/v1/health";
import type { HealthCheckResponse } from "@trireme/proto/grpc/health/v1/health";
import type { CheckResult } from "../../model/lifecycle/probe-state.ts";

/** Runs a gRPC probe without TLS, as kubelet does. `address` has the form `host:port`. */
export function grpcCheck(
  address: string,
  service: string,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<CheckResult> {
  const client = new HealthClient(address, credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    // Open a new connection for each check.
    "grpc.use_local_subchannel_pool": 1,
  });
  return new Promise<CheckResult>((resolve) => {
    signal?.throwIfAborted();
    const cancel = (): void => call.cancel();
    signal?.addEventListener("abort", cancel);
    const call = client.check({ service }, new Metadata(), { deadline: Date.now() + timeoutMs }, (error, response) => {
      signal?.removeEventListener("abort", cancel);
      resolve(error === null ? resultOf(response) : failureOf(error, address, service, timeoutMs));
    });
  }).finally(() => client.close());
}

function resultOf(response: HealthCheckResponse): CheckResult {
  if (response.status === HealthCheckResponse_ServingStatus.SERVING) return { ok: true, message: "" };
  const name = NAMES[response.status] ?? "UNKNOWN";
  return { ok: false, message: `service unhealthy (responded with "${name}")` };
}

const NAMES = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

/** Converts a gRPC error to a failed probe result with the same message as kubelet. */
function failureOf(error: ServiceError, address: string, service: string, timeoutMs: number): CheckResult {
  const within = `within ${timeoutMs / 1000}s`;
  switch (error.code) {
    case status.UNIMPLEMENTED:
      return {
        ok: false,
        message: `this server does not implement the grpc health protocol (grpc.health.v1.Health): ${error.details}`,
      };
    case status.NOT_FOUND:
      return { ok: false, message: `the health server does not have the service "${service}": ${error.details}` };
    case status.DEADLINE_EXCEEDED:
    case status.UNAVAILABLE:
      return { ok: false, message: `timeout: failed to connect service "${address}" ${within}: ${error.details}` };
    default:
      return { ok: false, message: `grpc probe failed: ${error.details}` };
  }
}
