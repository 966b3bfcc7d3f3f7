import { randomUUID } from "node:crypto";
import { type Clock, errorFrom, sleep } from "@trireme/base";
import type { MvccStore, Outcome } from "@trireme/mvcc";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type { ReplaceMember } from "@trireme/proto/trireme/raft/v1/raft";
import type { ConfOperation, Status } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { type Request, fromMemberInfo } from "../apply/convert.ts";
import { serverError } from "../errors.ts";
import type { Cluster } from "../peers/cluster.ts";
import type { PeerRequest, PeerResponse } from "../peers/requests.ts";
import type { PeerTransport } from "../peers/transport.ts";
import { type MembershipView, checkAdd, checkPromote, checkRemove, checkReplace, checkUpdate } from "./checks.ts";
import { newMemberId } from "./initial-cluster.ts";

/** Number of election timeouts that a member must be connected to count as healthy (3 s by default; etcd: 5 s). */
const HEALTHY_ELECTIONS = 3;

/** Delay before a request is retried while another change is pending or there is no leader. */
const RETRY_MS = 50;
const REQUEST_TIMEOUT_MS = 7000;

type MembershipCase = "memberAdd" | "memberRemove" | "memberUpdate" | "memberPromote";
export type MembershipRequest = Extract<PeerRequest, { $case: MembershipCase }>;
export type MembershipResponse = Extract<PeerResponse, { $case: MembershipCase }>;

/** Why a configuration change is rejected; `pending` changes can be retried. */
export type ConfChangeRejection = "notLeader" | "pending" | "invalid";

/** The subset of the replica that membership changes depend on. */
export interface RaftNode {
  readonly store: MvccStore;
  readonly currentLeader: bigint;
  status(): Status;
  readBarrier(): Promise<void>;
  propose(request: Request): Promise<Outcome>;
  changeMembers(operation: ConfOperation, request: Request): Promise<Outcome | ConfChangeRejection>;
  transferBeforeStop(): Promise<void>;
}

export interface MembershipOptions {
  readonly cluster: Cluster;
  readonly replica: RaftNode;
  readonly transport: PeerTransport;
  readonly electionMs: number;
  /** This member's client URL, published to the cluster after startup. */
  readonly clientUrl: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A membership change on the leader. */
interface Change {
  /** Checks the change immediately before it is proposed. */
  check(view: MembershipView): void;
  /** The Raft configuration change. Absent if only member attributes change. */
  readonly operation?: ConfOperation;
  readonly request: Request;
}

/**
 * Handles membership changes. Only the leader can validate a change, because only it tracks every member's connection
 * state and progress. Raft allows one pending change at a time, so no other change can occur between validation and
 * proposal.
 */
export class Membership {
  private readonly options: MembershipOptions;
  private stopped = false;
  private isReplacing = false;

  constructor(options: MembershipOptions) {
    this.options = options;
  }

  stop(): void {
    this.stopped = true;
  }

  /** The members in etcd's API format. */
  list(): rpc.Member[] {
    const { cluster, replica } = this.options;
    const { learners } = replica.status().conf;
    return cluster.members().map((member) => fromMemberInfo(member, learners.includes(member.id)));
  }

  /** Applies a membership change, forwarding it to the leader if necessary. */
  async change(request: MembershipRequest): Promise<MembershipResponse> {
    const { clock, cluster, replica, transport } = this.options;
    const deadline = clock.monotonic() + REQUEST_TIMEOUT_MS;
    for (;;) {
      const leader = replica.currentLeader;
      try {
        if (leader === cluster.self) return await this.changeLocally(request);
        if (leader !== 0n) {
          const response = await transport.request(leader, request, deadline - clock.monotonic());
          return response as MembershipResponse;
        }
      } catch (thrown) {
        const error = errorFrom(thrown);
        // Only "not leader" guarantees that nothing changed. After a timeout the change may have been applied.
        if (error.code !== "NotLeader") throw error;
      }
      if (clock.monotonic() + RETRY_MS > deadline)
        throw leader === 0n ? serverError("noLeader") : serverError("readTimeout");
      await sleep(RETRY_MS);
    }
  }

  /** Runs a membership change without forwarding it. Throws "not leader" unless this member is the leader. */
  async changeLocally(change: MembershipRequest): Promise<MembershipResponse> {
    const header = undefined;
    switch (change.$case) {
      case "memberAdd": {
        const { peerURLs, isLearner } = change.value;
        const member = await this.add("", peerURLs, isLearner, (view) => checkAdd(view, peerURLs, isLearner));
        return { $case: "memberAdd", value: { header, member, members: this.list() } };
      }
      case "memberRemove": {
        await this.remove(change.value.ID);
        return { $case: "memberRemove", value: { header, members: this.list() } };
      }
      case "memberPromote": {
        const id = change.value.ID;
        await this.run({
          check: (view) => checkPromote(view, id),
          operation: { op: "addVoter", id },
          request: { $case: "memberUpdate", value: { id, name: "", peerUrls: [], clientUrls: [] } },
        });
        return { $case: "memberPromote", value: { header, members: this.list() } };
      }
      case "memberUpdate": {
        const { ID: id, peerURLs: peerUrls } = change.value;
        await this.run({
          check: (view) => checkUpdate(view, id, peerUrls),
          request: { $case: "memberUpdate", value: { id, name: "", peerUrls, clientUrls: [] } },
        });
        return { $case: "memberUpdate", value: { header, members: this.list() } };
      }
    }
  }

  /**
   * Replaces the member of a damaged server with a new learner, and returns that. Throws "not leader" unless this
   * member is the leader. The learner is added first: the server then has a member at every step, which distinguishes
   * an interrupted replacement from a removal.
   */
  async replace({ name, peerUrl, dryRun }: ReplaceMember): Promise<MembershipResponse> {
    const { cluster, replica } = this.options;
    if (replica.currentLeader !== cluster.self) throw serverError("notLeader");
    if (this.isReplacing) throw serverError("tooManyRequests");
    this.isReplacing = true;
    try {
      const check = (view: MembershipView): bigint[] => checkReplace(view, name, peerUrl);
      await replica.readBarrier();
      const [, ...unused] = check(this.view());
      if (dryRun) return { $case: "memberAdd", value: { header: undefined, member: undefined, members: [] } };
      for (const id of unused) await this.remove(id);
      const member = await this.add(name, [peerUrl], true, check);
      for (const { id, peerUrls } of cluster.members()) {
        if (id !== member.ID && peerUrls.includes(peerUrl)) await this.remove(id);
      }
      return { $case: "memberAdd", value: { header: undefined, member, members: this.list() } };
    } finally {
      this.isReplacing = false;
    }
  }

  /**
   * Makes this member a voter, and the only member at its address: if intact files return during a replacement, its
   * learner would stay and block all others. Retries until done; returns false if the member stops or is replaced
   * before.
   */
  async settle(): Promise<boolean> {
    const { cluster, replica, electionMs, log } = this.options;
    while (!this.stopped) {
      try {
        await replica.readBarrier();
        const own = this.list().filter(({ peerURLs }) => peerURLs[0] === cluster.peerUrls[0]);
        const ID = own.find(({ isLearner }) => isLearner)?.ID;
        if (ID === undefined) return true;
        if (ID === cluster.self) await this.change({ $case: "memberPromote", value: { ID } });
        else if (!replica.status().conf.voters.includes(cluster.self)) return false;
        else await this.change({ $case: "memberRemove", value: { ID } });
      } catch (error) {
        log.debug("failed to finish replacement, will retry", { err: errorFrom(error) });
        await sleep(electionMs / 4);
      }
    }
    return false;
  }

  private async add(name: string, peerUrls: string[], isLearner: boolean, check: Change["check"]): Promise<rpc.Member> {
    const id = newMemberId(this.options.cluster.id, peerUrls, randomUUID());
    const member = fromMemberInfo({ id, name, peerUrls, clientUrls: [] }, isLearner);
    await this.run({
      check,
      operation: { op: isLearner ? "addLearner" : "addVoter", id },
      request: { $case: "memberAdd", value: { member } },
    });
    return member;
  }

  private async remove(id: bigint): Promise<void> {
    await this.transferBeforeRemoval(id);
    await this.run({
      check: (view) => checkRemove(view, id),
      operation: { op: "remove", id },
      request: { $case: "memberRemove", value: { id } },
    });
  }

  /** Publishes the name and client URL of this member. Retries until they are applied. */
  async publish(): Promise<void> {
    const { cluster, replica, clientUrl, electionMs, log } = this.options;
    while (!this.stopped) {
      const known = replica.store.members.get(cluster.self);
      if (known?.name === cluster.name && known.clientUrls.length === 1 && known.clientUrls[0] === clientUrl) return;
      if (known !== undefined && replica.currentLeader !== 0n) {
        // A member that has moved is unreachable at its recorded peer URL. Only a sole member can commit the new one.
        const hasMoved =
          replica.store.members.size === 1 && known.clientUrls.some((url) => !isSameHost(url, clientUrl));
        const peerUrls = hasMoved ? [...cluster.peerUrls] : [];
        const value = { id: cluster.self, name: cluster.name, peerUrls, clientUrls: [clientUrl] };
        try {
          await replica.propose({ $case: "memberUpdate", value });
          continue;
        } catch (error) {
          log.debug("failed to publish member, will retry", { err: errorFrom(error) });
        }
      }
      await sleep(electionMs / 4);
    }
  }

  private async run(change: Change): Promise<void> {
    const { clock, log, replica } = this.options;
    const deadline = clock.monotonic() + REQUEST_TIMEOUT_MS;
    for (;;) {
      // Apply everything committed before this request, so that the check includes all acknowledged changes.
      await replica.readBarrier();
      if (replica.currentLeader !== this.options.cluster.self) throw serverError("notLeader");
      change.check(this.view());
      const { operation, request } = change;
      const result =
        operation === undefined ? await replica.propose(request) : await replica.changeMembers(operation, request);
      if (result === "notLeader") throw serverError("notLeader");
      if (result !== "pending" && result !== "invalid") {
        if (result.error !== undefined) throw result.error;
        log.info("membership changed", { change: request.$case });
        return;
      }
      if (clock.monotonic() + RETRY_MS > deadline) throw serverError("readTimeout");
      await sleep(RETRY_MS);
    }
  }

  /** Transfers the leadership before the leader removes itself, so that clients need not wait for an election. */
  private async transferBeforeRemoval(id: bigint): Promise<void> {
    const { cluster, replica } = this.options;
    if (id !== cluster.self) return;
    await replica.readBarrier();
    checkRemove(this.view(), id);
    await replica.transferBeforeStop();
    if (replica.currentLeader !== cluster.self) throw serverError("notLeader");
  }

  private view(): MembershipView {
    const { cluster, electionMs, replica, transport } = this.options;
    const { conf, progress, lastIndex } = replica.status();
    return {
      self: cluster.self,
      conf,
      members: replica.store.members.list(),
      lastIndex,
      isConnected: (id) => transport.reaches(id),
      isHealthy: (id) => (transport.connectedMs(id) ?? 0) >= HEALTHY_ELECTIONS * electionMs,
      matchOf: (id) => progress.get(id)?.match ?? 0,
    };
  }
}

function isSameHost(a: string, b: string): boolean {
  return URL.parse(a)?.hostname === URL.parse(b)?.hostname;
}
