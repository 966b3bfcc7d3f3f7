import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { type CallOptions, type ClientReadableStream, type Metadata, status } from "@grpc/grpc-js";
import {
  type Accepted,
  DeployRequest,
  type DeployResponse,
  type DeployServiceClient,
  RemoveRequest,
  type Result,
  Result_Outcome,
  RollbackRequest,
  WaitRequest,
} from "@trireme/proto/trireme/api/v1/deploy";
import type { ObjectRef } from "@trireme/proto/trireme/api/v1/manifest";
import { manifestText } from "./apply.ts";
import { RolloutError, StatusError } from "./errors.ts";
import { isTransient } from "./status-error.ts";
import type { Transport } from "./transport.ts";
import type {
  DeployOptions,
  DeployResult,
  Progress,
  ReleaseOptions,
  RemoveOptions,
  RollbackOptions,
  RolloutOptions,
  WaitOptions,
} from "./types.ts";

const OUTCOMES: Readonly<Record<number, RolloutError["outcome"]>> = {
  [Result_Outcome.ROLLED_BACK]: "rolledBack",
  [Result_Outcome.SUPERSEDED]: "superseded",
};

type Start = (
  deploys: DeployServiceClient,
  request: Pick<DeployRequest, "requestId" | "namespace" | "timeoutSeconds" | "dryRun">,
  metadata: Metadata,
  options: CallOptions,
) => ClientReadableStream<DeployResponse>;

export async function deploy(
  transport: Transport,
  defaultNamespace: string,
  options: DeployOptions,
): Promise<DeployResult> {
  const source = sourceOf(options);
  return release(transport, "deploy", options, (deploys, request, ...rest) =>
    deploys.deploy(DeployRequest.fromPartial({ ...request, source, defaultNamespace }), ...rest),
  );
}

export async function rollback(transport: Transport, options: RollbackOptions): Promise<DeployResult> {
  const revision = BigInt(options.revision ?? 0);
  return release(transport, "roll back", options, (deploys, request, ...rest) =>
    deploys.rollback(RollbackRequest.fromPartial({ ...request, revision }), ...rest),
  );
}

export function remove(transport: Transport, options: RemoveOptions): Promise<DeployResult> {
  // The text "false" of a variable must not delete data.
  const deleteVolumes = options.deleteVolumes === true;
  return release(transport, "remove", options, (deploys, request, ...rest) =>
    deploys.remove(RemoveRequest.fromPartial({ ...request, deleteVolumes }), ...rest),
  );
}

async function release(
  transport: Transport,
  verb: string,
  options: ReleaseOptions,
  start: Start,
): Promise<DeployResult> {
  const { namespace = "", timeoutSeconds, signal, dryRun = false } = options;
  // With an empty ID, the server would execute each attempt.
  const requestId = options.requestId || randomUUID();
  const what = `${verb} ${namespace}`.trim();
  const report = progressReporter(options);
  let attempts = 0;
  let accepted: Accepted | undefined;
  const messages = transport.stream(what, { signal, hasHeartbeats: true }, ({ deploys }, ...rest) => {
    attempts += 1;
    if (accepted === undefined) return start(deploys, { requestId, namespace, timeoutSeconds, dryRun }, ...rest);
    // Without its source, a request is not executed again even if its project has been deleted meanwhile.
    return deploys.deploy(DeployRequest.fromPartial({ requestId, namespace: accepted.namespace }), ...rest);
  });
  const resultOf = ({ message = "", revision = 0n, urls = [] }: Partial<Result>): DeployResult => {
    const { namespace: project = namespace, changes = [], warnings = [] } = accepted ?? {};
    return { requestId, namespace: project, changes, warnings, message, revision: Number(revision), urls };
  };
  try {
    for await (const { event } of messages) {
      if (event?.$case === "accepted") accepted ??= event.value;
      if (dryRun && accepted !== undefined) break;
      const result = report(event, requestId);
      if (result !== undefined) return resultOf(result);
    }
    return resultOf({});
  } catch (cause) {
    if (!(cause instanceof StatusError) || attempts === 0 || dryRun) throw cause;
    if (accepted === undefined && isRejection(cause, attempts)) throw cause;
    const message = `${cause.message}; the outcome of request ${requestId} is not known: ${verb} with this ID again`;
    const code = cause.code === "Cancelled" ? "Cancelled" : "Unknown";
    throw new StatusError(code, message, { grpcCode: cause.grpcCode, requestId, cause });
  }
}

export async function wait(transport: Transport, object: ObjectRef, options: WaitOptions): Promise<void> {
  const { condition = "", timeoutSeconds, signal } = options;
  const startedAt = Date.now();
  const request = (): WaitRequest => {
    const elapsed = Math.floor((Date.now() - startedAt) / 1000);
    const remaining = timeoutSeconds && Math.max(1, timeoutSeconds - elapsed);
    return WaitRequest.fromPartial({ object, condition, timeoutSeconds: remaining });
  };
  const what = `wait for ${object.resource?.resource} ${object.name}`;
  const report = progressReporter(options);
  const messages = transport.stream(what, { signal, hasHeartbeats: true }, ({ deploys }, ...rest) =>
    deploys.wait(request(), ...rest),
  );
  for await (const { event } of messages) if (report(event, undefined) !== undefined) return;
}

/** Whether an error shows that the request was not accepted. After a lost attempt, only a fault of its source does. */
function isRejection(error: StatusError, attempts: number): boolean {
  if (attempts > 1) return ["BadRequest", "Invalid"].includes(error.code);
  return !isTransient(error) && !["InternalError", "Cancelled"].includes(error.code);
}

function sourceOf({ manifest, compose, requestId }: DeployOptions): DeployRequest["source"] {
  if (manifest !== undefined && compose === undefined) return { $case: "manifest", value: manifestText(manifest) };
  if (compose !== undefined && manifest === undefined) {
    const { file, variables = {}, profiles = [] } = compose;
    const files = Object.entries(compose.files ?? {}).map(([path, content]) => [path, Buffer.from(content)] as const);
    return { $case: "compose", value: { file, variables, files: Object.fromEntries(files), profiles: [...profiles] } };
  }
  if (manifest === undefined && requestId) return undefined;
  const message = "deploy: set either manifest or compose, or only the requestId of an earlier call";
  throw new StatusError("BadRequest", message, { grpcCode: status.INVALID_ARGUMENT });
}

/** Returns a handler of events. It reports changed progress, returns a success, and throws any other result. */
function progressReporter({ onProgress }: RolloutOptions) {
  // A heartbeat is empty, or repeats the progress.
  let last: Progress | undefined;
  return (event: DeployResponse["event"], requestId: string | undefined): Result | undefined => {
    if (event?.$case === "progress") {
      const isEmpty = event.value.message === "" && event.value.workloads.length === 0;
      if (!isEmpty && !isDeepStrictEqual(event.value, last)) onProgress?.((last = event.value));
    }
    if (event?.$case !== "result") return undefined;
    const { outcome, message, problems } = event.value;
    if (outcome === Result_Outcome.SUCCEEDED) return event.value;
    const lines = problems.map((one) => `\n  ${one.kind} ${one.name}: ${one.message}${one.fix && `; ${one.fix}`}`);
    throw new RolloutError(message + lines.join(""), { outcome: OUTCOMES[outcome] ?? "failed", problems, requestId });
  };
}
