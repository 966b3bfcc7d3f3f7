import { TriremeError, assert, sleep } from "@trireme/base";
import {
  type Command,
  type DoneResult,
  type Op,
  type OpResult,
  type RangeOp,
  addsData,
  checkCommand,
  checkOp,
  rangeOp,
  storeError,
} from "@trireme/mvcc";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import { AlarmRequest_AlarmAction, AlarmType } from "@trireme/proto/etcdserverpb/rpc";
import { type Request, toCommand, toRangeOp } from "../apply/convert.ts";
import { serverError } from "../errors.ts";
import type { Cluster } from "../peers/cluster.ts";
import { isOverQuota } from "../replica/compactor.ts";
import type { Replica } from "../replica/replica.ts";
import type { Reserve } from "../wal/reserve.ts";
import { type Role, checkWrite } from "./access.ts";
import type { ChunkedMessage } from "./chunked-message.ts";
import { fromDeleteRangeResult, fromPutResult, fromRangeResult, fromTxnResult } from "./convert.ts";
import { encodeRange } from "./encode-range.ts";

/** Number of events trimmed per batch during a physical compaction, and the pause between batches. */
const TRIM_STEPS = 1000;
const TRIM_PAUSE_MS = 1;

/** Maximum pauses before the request times out. A snapshot in progress delays the compaction by seconds. */
const MAX_TRIM_PAUSES = 60_000;

function bytesOfPuts({ success }: rpc.TxnRequest): number {
  return success.reduce(
    (sum, { request }) => sum + (request?.$case === "requestPut" ? request.value.value.length : 0),
    0,
  );
}

/** Handles key-value requests from unary calls and sessions. */
export class Requests {
  readonly replica: Replica;
  readonly cluster: Cluster;
  readonly quotaBytes: number;
  private readonly reserve: Reserve;
  private raisingAlarm: Promise<unknown> | undefined;
  /** The values of the transactions with a `quotaPercent` that are proposed and not yet applied. */
  private pendingBytes = 0;

  constructor(replica: Replica, cluster: Cluster, quotaBytes: number, reserve: Reserve) {
    this.replica = replica;
    this.cluster = cluster;
    this.quotaBytes = quotaBytes;
    this.reserve = reserve;
  }

  /** Throws when this member is a learner, which can lag far behind. */
  rejectLearner(): void {
    if (this.replica.isLearner) throw serverError("notForLearners");
  }

  header(revision = this.replica.store.revision): rpc.ResponseHeader {
    return {
      clusterId: this.cluster.id,
      memberId: this.cluster.self,
      revision: BigInt(revision),
      raftTerm: BigInt(this.replica.currentTerm),
    };
  }

  /** Reads a range. Only for small results, because the response is built without yielding to the event loop. */
  async range(request: rpc.RangeRequest): Promise<rpc.RangeResponse> {
    const op = await this.readable(request);
    return fromRangeResult(this.replica.store.range(op), this.header());
  }

  /** Reads a range of any size and encodes it as a RangeResponse. */
  async encodedRange(request: rpc.RangeRequest): Promise<ChunkedMessage> {
    const op = await this.readable(request);
    return encodeRange(this.replica.store, op, this.header());
  }

  /** Validates a read and waits until the local state is recent enough. */
  private async readable(request: rpc.RangeRequest): Promise<RangeOp> {
    const op = toRangeOp(request);
    checkOp(op);
    if (!request.serializable) await this.replica.readBarrier();
    if (this.replica.store.alarms.isOn("corrupt")) throw storeError("corrupt");
    return op;
  }

  /** Returns a header with the current revision, confirmed by a quorum. */
  async readRevision(): Promise<rpc.ResponseHeader> {
    await this.replica.readBarrier();
    return this.header();
  }

  async put(role: Role, value: rpc.PutRequest): Promise<rpc.PutResponse> {
    const { result, header } = await this.write(role, { $case: "put", value });
    assert(result.type === "put", `unexpected result type ${result.type} for put`);
    return fromPutResult(result, header);
  }

  async deleteRange(role: Role, value: rpc.DeleteRangeRequest): Promise<rpc.DeleteRangeResponse> {
    const { result, header } = await this.write(role, { $case: "deleteRange", value });
    assert(result.type === "deleteRange", `unexpected result type ${result.type} for deleteRange`);
    return fromDeleteRangeResult(result, header);
  }

  /**
   * Rejects the transaction without an alarm if it would fill more than `quotaPercent` of the quota, unless that is 0.
   */
  async txn(role: Role, value: rpc.TxnRequest, quotaPercent = 0): Promise<rpc.TxnResponse> {
    const bytes = quotaPercent === 0 ? 0 : bytesOfPuts(value);
    const needed = this.replica.store.liveBytes + this.pendingBytes + bytes;
    if (bytes > 0 && needed > (this.quotaBytes * quotaPercent) / 100) throw storeError("noSpace");
    this.pendingBytes += bytes;
    const written = this.write(role, { $case: "txn", value });
    const { result, header } = await written.finally(() => (this.pendingBytes -= bytes));
    assert(result.type === "txn", `unexpected result type ${result.type} for txn`);
    return fromTxnResult(result, header);
  }

  async compact(role: Role, value: rpc.CompactionRequest): Promise<rpc.CompactionResponse> {
    const { header } = await this.write(role, { $case: "compact", value });
    if (value.physical) await this.trimCompletely();
    return { header };
  }

  /** Resolves when the compacted history is freed. A snapshot in progress delays this. */
  private async trimCompletely(): Promise<void> {
    const { store } = this.replica;
    for (let pauses = 0; store.trim(TRIM_STEPS) || store.needsTrim; pauses += 1) {
      if (this.replica.isStopped) throw serverError("stopped");
      if (pauses === MAX_TRIM_PAUSES) throw serverError("timeout");
      await sleep(TRIM_PAUSE_MS);
    }
  }

  async leaseGrant(role: Role, value: rpc.LeaseGrantRequest): Promise<rpc.LeaseGrantResponse> {
    const { header } = await this.write(role, { $case: "leaseGrant", value });
    return { header, ID: value.ID, TTL: value.TTL, error: "" };
  }

  async leaseRevoke(role: Role, { ID }: rpc.LeaseRevokeRequest): Promise<rpc.LeaseRevokeResponse> {
    const value = { id: ID, expiredInTerm: 0n, spareApiKeys: role !== "apiserver" };
    const { header } = await this.write(role, { $case: "leaseRevoke", value });
    return { header };
  }

  /** Raises or disarms an alarm. Returns whether anything changed. */
  async setAlarm(value: rpc.AlarmRequest): Promise<boolean> {
    const { store } = this.replica;
    const before = store.alarms.list().length;
    const outcome = await this.replica.propose({ $case: "alarm", value }, true);
    if (outcome.error !== undefined) throw outcome.error;
    return store.alarms.list().length !== before;
  }

  /**
   * Rejects a write that exceeds the quota, after raising the NOSPACE alarm. The alarm stops writes on all members
   * until the leader's Compactor disarms it. Reads, deletions and compactions still work.
   */
  private async rejectOverQuota(): Promise<never> {
    const { store } = this.replica;
    const alarm = { member: this.cluster.self, type: "noSpace" } as const;
    if (!store.alarms.has(alarm)) {
      const action = AlarmRequest_AlarmAction.ACTIVATE;
      this.raisingAlarm ??= this.setAlarm({ action, memberID: alarm.member, alarm: AlarmType.NOSPACE }).finally(() => {
        this.raisingAlarm = undefined;
      });
      await this.raisingAlarm;
    }
    throw storeError("noSpace");
  }

  /**
   * Whether new keys are rejected, to save the reserve of a full disk for deletions and updates: an object is deleted
   * through updates of its finalizers, by controllers that renew their leases. From three members on, the others can
   * continue without this one.
   */
  get rejectsNewKeys(): boolean {
    return this.reserve.isDiskFull && this.replica.store.members.size < 3;
  }

  private checkDiskSpace(command: Command): void {
    if (!this.rejectsNewKeys || !this.createsKey(command)) return;
    throw new TriremeError(
      "TooManyRequests",
      `etcdserver: no space left on device: server "${this.cluster.name}" accepts only updates and deletions until disk space is freed`,
    );
  }

  private createsKey(op: Command | Op): boolean {
    if (op.type === "txn") return [...op.success, ...op.failure].some((child) => this.createsKey(child));
    return op.type === "put" && this.replica.store.range(rangeOp(op.key)).count === 0;
  }

  private async write(
    role: Role,
    request: Request,
  ): Promise<{ result: OpResult | DoneResult; header: rpc.ResponseHeader }> {
    checkWrite(role, request);
    // Validate before proposing: an entry that cannot be decoded would stop all members.
    const command = toCommand(request);
    checkCommand(command);
    this.checkDiskSpace(command);
    if (isOverQuota(this.replica.store, this.quotaBytes) && addsData(command)) await this.rejectOverQuota();
    const outcome = await this.replica.propose(request);
    if (outcome.error !== undefined) throw outcome.error;
    return { result: outcome.result, header: this.header(outcome.revision) };
  }
}
