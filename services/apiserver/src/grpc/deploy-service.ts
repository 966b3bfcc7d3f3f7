import type { ServerWritableStream } from "@grpc/grpc-js";
import { TriremeError, ignoring, repeat, untilAborted } from "@trireme/base";
import {
  type DeployResponse,
  type DeployServiceServer,
  Progress,
  Result,
  Result_Outcome,
  type WaitResponse,
} from "@trireme/proto/trireme/api/v1/deploy";
import type { Outcome } from "@trireme/release";
import { execute } from "../deploy/deploy.ts";
import type { DeployCall } from "../deploy/follow.ts";
import { type Message, readRequest, timeoutMsOf } from "../deploy/request.ts";
import { readUrls } from "../deploy/urls.ts";
import { wait } from "../deploy/wait.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import type { GrpcParts } from "./call-authenticator.ts";
import type { CallContext, CallHandler } from "./call-handler.ts";
import { objectTargetOf } from "./targets.ts";

/** Half of the longest silence that deploy.proto allows. */
const HEARTBEAT_MS = 1000;
/** A server that has been unready for so many heartbeats ends its streams, since its cache shows no progress. */
const MAX_UNREADY_BEATS = 5;

const OUTCOMES = {
  Succeeded: Result_Outcome.SUCCEEDED,
  Failed: Result_Outcome.FAILED,
  RolledBack: Result_Outcome.ROLLED_BACK,
  Superseded: Result_Outcome.SUPERSEDED,
} as const;

type Stream<T> = Pick<ServerWritableStream<unknown, T>, "write" | "writableNeedDrain">;

/** Returns the methods of `trireme.api.v1.DeployService`. */
export function deployService(parts: GrpcParts, calls: CallHandler): DeployServiceServer {
  const release = (context: CallContext, stream: Stream<DeployResponse>, message: Message): Promise<void> =>
    reporting(parts, context, stream, async (call) => {
      // All users share one planner. Only Deploy has passed this check before its message was read.
      await parts.pipeline.access.authorizeAnyWrite(call.caller.user);
      // Parsing a source costs as much as a write.
      const leaveSeat = call.admit("mutating");
      const request = await readRequest(call, message).finally(leaveSeat);
      const { changes, warnings, follow } = await execute(parts, call, request);
      call.signal.throwIfAborted();
      const { id: requestId, namespace } = request;
      const value = { requestId, namespace, changes: [...changes], warnings: [...warnings] };
      stream.write({ event: { $case: "accepted", value } });
      if (request.dryRun) return undefined;
      const outcome = await follow();
      if (outcome.type !== "Succeeded") return outcome;
      // A caller that only follows a request may lack the rights.
      const urls = await ignoring("Forbidden", readUrls(apiAs(parts.pipeline, call.caller, call.turn), namespace));
      return { ...outcome, urls };
    });
  return {
    deploy: calls.stream("deploy", (context, stream) => release(context, stream, stream.request)),
    rollback: calls.stream("rollback", (context, stream) => {
      const { revision, ...message } = stream.request;
      const source = { $case: "rollback", value: { rollbackTo: Number(revision) } } as const;
      return release(context, stream, { ...message, source });
    }),
    remove: calls.stream("remove", (context, stream) => {
      const { deleteVolumes, ...message } = stream.request;
      const source = { $case: "remove", value: { removal: { deleteVolumes } } } as const;
      return release(context, stream, { ...message, source });
    }),
    wait: calls.stream("wait", (context, stream) =>
      reporting(parts, context, stream, async (call) => {
        const { object, condition, timeoutSeconds } = stream.request;
        return wait(
          parts,
          call,
          await objectTargetOf(parts.pipeline.catalog, object),
          condition,
          timeoutMsOf(timeoutSeconds),
        );
      }),
    ),
  };
}

/** Sends each new progress of `run`, the latest one as a heartbeat, and then the result. Throws unless it is a success. */
async function reporting(
  { clock, readiness }: GrpcParts,
  context: CallContext,
  stream: Stream<WaitResponse>,
  run: (call: DeployCall) => Promise<(Outcome & { readonly urls?: string[] | undefined }) | undefined>,
): Promise<void> {
  const ended = new AbortController();
  const { signal } = ended;
  const cancel = (): void => ended.abort(new TriremeError("Cancelled", "the call has ended"));
  context.signal.addEventListener("abort", cancel, { signal });
  if (context.signal.aborted) cancel();
  let latest: Progress = { message: "", workloads: [] };
  // A slow client misses states, so nothing is queued for it.
  const send = (): void => {
    if (!signal.aborted && !stream.writableNeedDrain) stream.write({ event: { $case: "progress", value: latest } });
  };
  const report = (given: Progress): void => {
    const progress = Progress.fromPartial(given);
    if (JSON.stringify(progress) === JSON.stringify(latest)) return;
    latest = progress;
    send();
  };
  let unready = 0;
  const beat = async (): Promise<void> => {
    const [problem] = readiness.problems();
    unready = problem === undefined ? 0 : unready + 1;
    if (unready < MAX_UNREADY_BEATS) return send();
    ended.abort(
      new TriremeError("ServiceUnavailable", `this server is not ready: ${problem}`, { fix: "use another server" }),
    );
  };
  repeat(clock, signal, () => HEARTBEAT_MS, beat);
  const turn = async (): Promise<void> => {
    await context.turn();
    context.throwIfCancelled();
    signal.throwIfAborted();
  };
  const outcome = await untilAborted(run({ ...context, signal, turn, report }), signal).finally(cancel);
  if (outcome === undefined) return;
  const { type, message, revision = 0, problems, urls = [] } = outcome;
  const value = Result.fromPartial({ outcome: OUTCOMES[type], message, revision, problems: [...problems], urls });
  stream.write({ event: { $case: "result", value } });
  if (type === "Superseded") throw new TriremeError("Conflict", message);
  // A status may be truncated, so the cause comes first, without its log.
  const causes = value.problems.map((one) => one.message.split("\n")[0]);
  if (type !== "Succeeded")
    throw new TriremeError("Invalid", [...causes, message].join("; "), { reason: "RolloutFailed" });
}
