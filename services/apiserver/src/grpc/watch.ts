import { TriremeError, untilNextPeriod } from "@trireme/base";
import { EventType, type WatchRequest, type WatchResponse } from "@trireme/proto/trireme/api/v1/manifest";
import type { GrpcParts } from "./call-authenticator.ts";
import type { CallContext } from "./call-handler.ts";
import { encodeStored } from "./rendering.ts";
import { targetOf } from "./targets.ts";

/** Half of the longest silence that the API allows. */
const HEARTBEAT_MS = 1000;

/** Yields the messages of a watch until `signal` aborts. Any other end is thrown. */
export async function* watchMessages(
  { pipeline, readiness, clock }: Pick<GrpcParts, "pipeline" | "readiness" | "clock">,
  { caller, signal }: Pick<CallContext, "caller" | "signal">,
  request: WatchRequest,
): AsyncGenerator<WatchResponse, void, undefined> {
  const { labelSelector, fieldSelector, resourceVersion, readable } = request;
  const of = await targetOf(pipeline.catalog, request.resource, request.namespace);
  // Existing objects are not in the order of their versions. A client that resumed from one would miss others.
  let isInitial = Number(resourceVersion) === 0;
  const options = { labelSelector, fieldSelector, resourceVersion, sendInitialEvents: isInitial };
  const session = await pipeline.watch(caller, of, options);
  let cancel: (() => void) | undefined;
  const beat = (): void => {
    // The cache of a server without a majority looks like that of an idle cluster.
    const problems = readiness.problems();
    if (problems.length > 0) return session.fail(unavailable(`this server is not ready: ${problems.join("; ")}`));
    session.requestBookmark();
    cancel = clock.after(untilNextPeriod(clock, HEARTBEAT_MS), beat);
  };
  const close = (): void => session.close();
  signal.addEventListener("abort", close, { once: true });
  try {
    if (signal.aborted) return;
    beat();
    for (let items = await session.next(); items !== undefined; items = await session.next()) {
      for (const item of items) {
        if (item.type === "ERROR") throw item.error;
        if (item.type === "BOOKMARK") {
          isInitial = false;
          yield { eventType: EventType.HEARTBEAT, resourceVersion: String(item.revision), json: Buffer.alloc(0) };
        } else {
          const { type, state } = item;
          const version = isInitial ? "" : String(state.revision);
          yield { eventType: EventType[type], resourceVersion: version, ...encodeStored(of, state, readable) };
        }
      }
    }
    if (!signal.aborted) throw unavailable("the server has ended the watch");
  } finally {
    signal.removeEventListener("abort", close);
    cancel?.();
    close();
  }
}

function unavailable(message: string): TriremeError {
  return new TriremeError("ServiceUnavailable", message, { fix: "resume the watch at any server" });
}
