import type { Clock } from "@trireme/base";
import type { Outcome } from "@trireme/mvcc";
import { type ConfOperation, NONE, type NodeId, type Raft } from "@trireme/raft";
import { encodeCommand } from "../apply/command.ts";
import type { Request } from "../apply/convert.ts";
import { entryMemory } from "../entry-memory.ts";
import { serverError } from "../errors.ts";
import type { ConfChangeRejection } from "../membership/membership.ts";
import type { Proposals } from "./proposals.ts";

/** Request timeout: etcd's 5 s plus two election timeouts. */
const REQUEST_TIMEOUT_MS = 7000;

/** etcd's request size limit. Limits the work and memory of one entry. */
const MAX_REQUEST_BYTES = 1.5 * 1024 * 1024;

interface Queued {
  readonly counter: number;
  readonly data: Buffer;
  readonly noLeaderDeadline: number;
}

export interface ProposerOptions {
  readonly raft: Raft;
  readonly self: NodeId;
  readonly proposals: Proposals;
  readonly clock: Clock;
  /** How long a request waits for a leader. */
  readonly noLeaderMs: number;
  readonly leader: () => NodeId;
  /** Whether the given member is reachable. */
  readonly canReach: (id: NodeId) => boolean;
  readonly schedule: () => void;
}

/** Proposes requests to Raft, and queues them while there is no reachable leader. */
export class Proposer {
  private readonly options: ProposerOptions;
  private queue: Queued[] = [];

  constructor(options: ProposerOptions) {
    this.options = options;
  }

  /** Proposes a request. Resolves when it is applied on this member. */
  propose(request: Request, urgent: boolean): Promise<Outcome> {
    const { proposals, clock, noLeaderMs } = this.options;
    if (!proposals.hasCapacity(urgent)) return Promise.reject(serverError("tooManyRequests"));
    const { id, outcome } = proposals.begin(REQUEST_TIMEOUT_MS);
    const data = encodeCommand(id, request);
    if (data.length > MAX_REQUEST_BYTES) proposals.reject(id.counter, serverError("tooLarge"));
    else this.submit({ counter: id.counter, data, noLeaderDeadline: clock.monotonic() + noLeaderMs });
    return outcome;
  }

  /**
   * Proposes a configuration change. This member must be the leader, because a forwarded change could be dropped
   * silently. Resolves once the change is applied locally, or immediately with the rejection reason.
   */
  async changeMembers(operation: ConfOperation, request: Request): Promise<Outcome | ConfChangeRejection> {
    const { raft, proposals, schedule } = this.options;
    if (raft.status().role !== "leader") return "notLeader";
    if (!proposals.hasCapacity(true)) throw serverError("tooManyRequests");
    const { id, outcome } = proposals.begin(REQUEST_TIMEOUT_MS);
    const context = encodeCommand(id, request);
    const result = raft.proposeConfChange({ transition: "auto", operations: [operation], context });
    if (result.kind === "proposed") {
      proposals.proposed(id.counter, { index: result.index, term: result.term });
      schedule();
      return outcome;
    }
    outcome.catch(() => undefined);
    proposals.reject(id.counter, serverError("leaderChanged"));
    return result.kind === "refused" && result.reason === "invalidConfChange" ? "invalid" : "pending";
  }

  /** Proposes the queued requests again, in order. */
  retryQueued(): void {
    const { proposals, clock } = this.options;
    const queue = this.queue;
    this.queue = [];
    const now = clock.monotonic();
    for (const queued of queue) {
      if (!proposals.isPending(queued.counter)) continue;
      if (now > queued.noLeaderDeadline) proposals.reject(queued.counter, serverError("noLeader"));
      else this.submit(queued);
    }
  }

  private submit(queued: Queued): void {
    const { raft, proposals, leader, canReach, schedule } = this.options;
    // Forwarding to an unreachable leader would lose the message and leave the outcome unknown, so wait.
    if (leader() !== NONE && !canReach(leader())) {
      this.queue.push(queued);
      return;
    }
    // A forwarded proposal is not kept. Its data would waste the blocks of the log.
    const result = raft.propose(leader() === this.options.self ? entryMemory.copy(queued.data) : queued.data);
    switch (result.kind) {
      case "proposed":
        proposals.proposed(queued.counter, { index: result.index, term: result.term });
        break;
      case "forwarded":
        proposals.forwarded(queued.counter, {
          to: result.leader,
          id: result.id,
          onRefused: (overloaded) => this.refused(queued, result.leader, overloaded),
        });
        break;
      case "refused":
        if (result.reason === "tooManyUncommitted") proposals.reject(queued.counter, serverError("tooManyRequests"));
        else this.queue.push(queued);
    }
    schedule();
  }

  /**
   * Retries a proposal that member `refusing` rejected: immediately if a new leader is known, otherwise through the
   * queue. Fails it instead if the leader is overloaded.
   */
  private refused(queued: Queued, refusing: NodeId, overloaded: boolean): void {
    const { proposals, leader } = this.options;
    if (overloaded) proposals.reject(queued.counter, serverError("tooManyRequests"));
    else if (leader() === refusing) this.queue.push(queued);
    else this.submit(queued);
  }
}
