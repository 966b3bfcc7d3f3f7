import type { ServerDuplexStream, UntypedServiceImplementation } from "@grpc/grpc-js";
import { errorFrom } from "@trireme/base";
import type {
  OpenRequest,
  OpenResponse,
  SessionRequest,
  SessionResponse,
} from "@trireme/proto/trireme/store/v1/session";
import type { LeaseKeeper } from "../leases/lease-keeper.ts";
import { type Role, roleOf } from "./access.ts";
import { timeToLive } from "./lease.ts";
import type { Requests } from "./requests.ts";
import type { SessionActivity } from "./session-activity.ts";
import { grpcCodeOf, toServiceError } from "./status.ts";
import type { StreamCounter } from "./unary.ts";

/** Maximum number of in-flight requests per session. The stream is paused at this limit. */
const MAX_IN_FLIGHT = 4096;

type Stream = ServerDuplexStream<OpenRequest, OpenResponse>;
type Response = NonNullable<SessionResponse["response"]>;

/** The session service: etcd's KV and Lease requests, pipelined on one stream. */
export function sessionService(
  requests: Requests,
  leases: LeaseKeeper,
  streams: StreamCounter,
  activity: SessionActivity,
): UntypedServiceImplementation {
  return {
    open: (stream: Stream) => {
      const done = streams.begin(stream, "trireme.store.v1.SessionService", "Open", "bidi_stream");
      try {
        new Session(stream, requests, leases, roleOf(stream)).start(activity);
      } catch (error) {
        stream.emit("error", done(toServiceError(error)));
      }
    },
  };
}

class Session {
  inFlight = 0;
  requestedAt = -Infinity;
  private readonly stream: Stream;
  private readonly requests: Requests;
  private readonly leases: LeaseKeeper;
  private readonly role: Role;
  private responses: SessionResponse[] = [];
  private scheduled = false;
  private blocked = false;
  private closed = false;

  constructor(stream: Stream, requests: Requests, leases: LeaseKeeper, role: Role) {
    this.stream = stream;
    this.requests = requests;
    this.leases = leases;
    this.role = role;
  }

  start(activity: SessionActivity): void {
    const { stream } = this;
    const remove = activity.add(stream.getPeer(), this);
    const close = (): void => {
      this.closed = true;
      remove();
    };
    stream.on("data", (batch: OpenRequest) => {
      this.requestedAt = performance.now();
      for (const request of batch.requests) void this.handle(request);
    });
    stream.on("drain", () => {
      this.blocked = false;
      this.flush();
      this.updateFlow();
    });
    stream.on("end", () => {
      close();
      stream.end();
    });
    stream.on("error", close);
    stream.on("cancelled", close);
    stream.on("close", close);
  }

  private async handle(request: SessionRequest): Promise<void> {
    this.inFlight += 1;
    this.updateFlow();
    let response: Response;
    try {
      response = await this.run(request);
    } catch (thrown) {
      const error = errorFrom(thrown);
      const value = { code: grpcCodeOf(error), message: error.message, unknownOutcome: error.code === "Unknown" };
      response = { $case: "error", value };
    }
    this.inFlight -= 1;
    this.responses.push({ id: request.id, response });
    if (this.scheduled) return;
    // Send all responses of this event loop iteration in one message.
    this.scheduled = true;
    setImmediate(() => {
      this.scheduled = false;
      this.flush();
      this.updateFlow();
    });
  }

  private async run({ request, quotaPercent }: SessionRequest): Promise<Response> {
    const { requests, leases, role } = this;
    requests.rejectLearner();
    switch (request?.$case) {
      case "range":
        return { $case: "range", value: await requests.range(request.value) };
      case "put":
        return { $case: "put", value: await requests.put(role, request.value) };
      case "deleteRange":
        return { $case: "deleteRange", value: await requests.deleteRange(role, request.value) };
      case "txn":
        return { $case: "txn", value: await requests.txn(role, request.value, quotaPercent) };
      case "compact":
        return { $case: "compact", value: await requests.compact(role, request.value) };
      case "readRevision":
        return { $case: "readRevision", value: await requests.readRevision() };
      case "leaseGrant":
        return { $case: "leaseGrant", value: await requests.leaseGrant(role, leases.withDefaults(request.value)) };
      case "leaseRevoke":
        return { $case: "leaseRevoke", value: await requests.leaseRevoke(role, request.value) };
      case "leaseKeepAlive": {
        const { ID } = request.value;
        const TTL = BigInt(await leases.renew(ID));
        return { $case: "leaseKeepAlive", value: { header: requests.header(), ID, TTL } };
      }
      case "leaseTimeToLive":
        return { $case: "leaseTimeToLive", value: await timeToLive(requests, leases, request.value) };
      case undefined:
        return { $case: "error", value: { code: 12, message: "unknown request", unknownOutcome: false } };
    }
  }

  private flush(): void {
    if (this.closed || this.blocked || this.responses.length === 0) return;
    const { responses } = this;
    this.responses = [];
    this.blocked = !this.stream.write({ responses });
  }

  /** Pauses the stream while too many requests are in progress or the client does not read responses. */
  private updateFlow(): void {
    if (this.inFlight + this.responses.length >= MAX_IN_FLIGHT || this.blocked) this.stream.pause();
    else if (this.stream.isPaused()) this.stream.resume();
  }
}
