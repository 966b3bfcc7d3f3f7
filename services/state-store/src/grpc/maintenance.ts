import type { ServerWritableStream, UntypedServiceImplementation } from "@grpc/grpc-js";
import { TriremeError, sleep } from "@trireme/base";
import type { Alarm } from "@trireme/mvcc";
import * as rpc from "@trireme/proto/etcdserverpb/rpc";
import { toNumber } from "../apply/convert.ts";
import { serverError } from "../errors.ts";
import { createBackup } from "../snapshot/backup.ts";
import { hashKeys, hashState } from "../snapshot/state-hash.ts";
import { roleOf } from "./access.ts";
import { fromAlarm } from "./convert.ts";
import type { Requests } from "./requests.ts";
import { toServiceError } from "./status.ts";
import type { StreamCounter, Unary } from "./unary.ts";

/** Version of the supported etcd API, which clients use to detect features. */
const API_VERSION = "3.5.0";

const SERVICE = "etcdserverpb.Maintenance";

/** Interval at which MoveLeader checks for the new leader. */
const MOVE_CHECK_MS = 20;

/** Aborts a backup if the client reads nothing for this long, since an open backup pins the MVCC history. */
const STALLED_MS = 10_000;

type SnapshotStream = ServerWritableStream<rpc.SnapshotRequest, rpc.SnapshotResponse>;

/** etcd's Maintenance service. */
export function maintenanceService(
  requests: Requests,
  unary: Unary,
  streams: StreamCounter,
  electionMs: number,
): UntypedServiceImplementation {
  const { replica, cluster } = requests;
  return {
    status: unary(
      SERVICE,
      "Status",
      async (): Promise<rpc.StatusResponse> => {
        const { leader, commit, term, applied } = replica.status();
        await Promise.resolve();
        return {
          header: requests.header(),
          version: API_VERSION,
          dbSize: BigInt(replica.store.sizeBytes),
          leader,
          raftIndex: BigInt(commit),
          raftTerm: BigInt(term),
          raftAppliedIndex: BigInt(applied),
          errors: [...(leader === 0n ? ["etcdserver: no leader"] : []), ...replica.store.alarms.list().map(alarmText)],
          dbSizeInUse: BigInt(replica.store.liveBytes),
          isLearner: replica.isLearner,
          dbSizeQuota: BigInt(requests.quotaBytes),
          uptimeSeconds: Math.floor(process.uptime()),
          diskHangs: replica.isDiskHung,
          diskFull: requests.rejectsNewKeys,
        };
      },
      { forLearners: () => true },
    ),
    alarm: unary(SERVICE, "Alarm", (request: rpc.AlarmRequest) => handleAlarm(requests, request)),
    defragment: unary(SERVICE, "Defragment", async () => {
      // In-memory state needs no defragmentation. Take a snapshot instead, so that old WAL segments can be deleted.
      await replica.takeSnapshot();
      return { header: requests.header() };
    }),
    hash: unary(SERVICE, "Hash", async (): Promise<rpc.HashResponse> => {
      return { hash: await hashState(replica.store), header: requests.header() };
    }),
    hashKv: unary(SERVICE, "HashKV", async (request: rpc.HashKVRequest): Promise<rpc.HashKVResponse> => {
      const { hash, revision, compactRevision } = await hashKeys(replica.store, toNumber(request.revision));
      return {
        header: requests.header(),
        hash,
        compactRevision: BigInt(compactRevision),
        hashRevision: BigInt(revision),
      };
    }),
    moveLeader: unary(SERVICE, "MoveLeader", async ({ targetID }: rpc.MoveLeaderRequest) => {
      if (replica.currentLeader !== cluster.self) throw serverError("notLeader");
      if (!replica.status().conf.voters.includes(targetID)) throw serverError("badTransferee");
      replica.moveLeader(targetID);
      // Raft aborts a transfer after one election timeout. Wait twice that, to allow time to discover the new leader.
      for (let waited = 0; replica.currentLeader !== targetID; waited += MOVE_CHECK_MS) {
        if (waited > 2 * electionMs) throw serverError("transferTimeout");
        await sleep(MOVE_CHECK_MS);
      }
      return { header: requests.header() };
    }),
    snapshot: (stream: SnapshotStream) => {
      const done = streams.begin(stream, SERVICE, "Snapshot", "server_stream");
      streamBackup(stream, requests).then(
        () => stream.end(),
        (error: unknown) => stream.emit("error", done(toServiceError(error))),
      );
    },
  };
}

async function handleAlarm(requests: Requests, request: rpc.AlarmRequest): Promise<rpc.AlarmResponse> {
  const { store } = requests.replica;
  if (request.action === rpc.AlarmRequest_AlarmAction.GET) {
    await requests.replica.readBarrier();
    const matches = (alarm: rpc.AlarmMember): boolean =>
      request.alarm === rpc.AlarmType.NONE || alarm.alarm === request.alarm;
    return { header: requests.header(), alarms: store.alarms.list().map(fromAlarm).filter(matches) };
  }
  if (request.alarm === rpc.AlarmType.NONE) throw new TriremeError("BadRequest", "etcdserver: unknown alarm");
  const changed = await requests.setAlarm(request);
  // Like etcd, return an alarm that was already active, but not one that was already inactive.
  const returned = changed || request.action === rpc.AlarmRequest_AlarmAction.ACTIVATE;
  const alarms = returned ? [{ memberID: request.memberID, alarm: request.alarm }] : [];
  return { header: requests.header(), alarms };
}

/** Formats an alarm like etcd's status errors. */
function alarmText(alarm: Alarm): string {
  return `memberID:${alarm.member} alarm:${alarm.type === "noSpace" ? "NOSPACE" : "CORRUPT"} `;
}

/** Streams a backup as fast as the client reads it. */
async function streamBackup(stream: SnapshotStream, requests: Requests): Promise<void> {
  roleOf(stream);
  const { replica } = requests;
  let open = true;
  for (const event of ["cancelled", "close", "error"]) stream.once(event, () => (open = false));
  const drained = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const stalled = new TriremeError(
        "Timeout",
        `the client did not read from the snapshot stream for ${STALLED_MS / 1000} s`,
      );
      const timer = setTimeout(() => reject(stalled), STALLED_MS);
      for (const event of ["drain", "close", "cancelled"]) {
        stream.once(event, () => {
          clearTimeout(timer);
          resolve();
        });
      }
    });
  const backup = createBackup(replica.store, replica.snapshotMeta());
  try {
    for (let piece = backup.next(); piece !== undefined && open; piece = backup.next()) {
      const response = { header: requests.header(), remainingBytes: 0n, blob: Buffer.from(piece) };
      if (!stream.write(response)) await drained();
    }
  } finally {
    backup.release();
  }
}
