import { rangeOp } from "@trireme/mvcc";
import { KVClient, type PutResponse, type RangeResponse } from "@trireme/proto/etcdserverpb/rpc";
import { replayLog, writeNewCluster } from "@trireme/state-store";
import { putRequest, rangeRequest } from "../guarantees/requests.ts";
import { must } from "../guarantees/violation.ts";
import { call, clientOf, sleep, withTimeout } from "./calls.ts";
import type { Machine } from "./machine.ts";
import type { Oracle } from "./oracle.ts";
import { world } from "./world/world.ts";

const KEY = "live";
const VALUE = "last";
const TIMEOUT_MS = 3000;
/** Time for a member to start and to contact its peers. */
const START_MS = 4000;
/** Another port than that of the old cluster, whose watchers compare all responses with its history. */
const CLIENT_PORT = 2479;

/**
 * R1: all machines lose power just as a write is acknowledged, and a new cluster continues from the files of a random
 * voter. Then the other voters return.
 */
export async function checkRecovery(machines: readonly Machine[], oracle: Oracle): Promise<void> {
  const voters = machines.filter(({ isVoter }) => isVoter);
  const leader = voters.find(({ isLeader }) => isLeader)!;
  const quorum = Math.floor(leader.raft!.confState().voters.length / 2) + 1;
  const last = await call<PutResponse>((done) =>
    clientOf(KVClient, leader).put(putRequest(KEY, VALUE), ...withTimeout(TIMEOUT_MS), done),
  );
  must(last.error === undefined, `L1: the leader accepts no writes: ${last.error?.details}`);
  const revision = last.response.header!.revision;
  for (const machine of machines) machine.crash(true);

  let complete = 0;
  for (const machine of voters) {
    const { store } = await machine.runOffline(({ dataDir }, log) => replayLog(dataDir, log));
    // A later entry, such as the expiry of a lease, may be in the log although no member has applied it.
    if (store.appliedIndex <= oracle.lastIndex) oracle.checkState(store, "replayed");
    if (store.revision >= revision) complete += 1;
  }
  must(complete >= quorum, `R1: an acknowledged write is recovered from ${complete} members, expected ${quorum}`);

  const survivor = voters[world.random.faults.int(0, voters.length - 1)]!;
  const { name, address } = survivor.host;
  const initialCluster = new Map([[name, new URL(survivor.peerUrl).host]]);
  const changes = { dataDir: "/recovered", clusterToken: "recovered", initialCluster, clientPort: CLIENT_PORT };
  const expected = await survivor.runOffline(async (config, log) => {
    const { store } = await replayLog(config.dataDir, log);
    await writeNewCluster({ ...config, ...changes }, store, []);
    return store.range(rangeOp(KEY)).kvs[0]?.modRevision;
  });
  survivor.startAs(changes);
  await sleep(START_MS);
  const others = voters.filter((machine) => machine !== survivor);
  for (const machine of others) machine.start();
  await sleep(START_MS);
  for (const { removed, host } of others) must(removed, `R1: ${host.name} of the old cluster is still running`);

  const kv = new KVClient(`${address}:${CLIENT_PORT}`, undefined as never);
  const read = (at: bigint) =>
    call<RangeResponse>((done) => kv.range({ ...rangeRequest(KEY), revision: at }, ...withTimeout(TIMEOUT_MS), done));
  const now = await read(0n);
  must(now.error === undefined, `R1: the recovered member does not serve: ${now.error?.details}`);
  must(Number(now.response.kvs[0]?.modRevision) === expected, "R1: the recovered member lacks the survivor's data");
  const old = await read(revision);
  must(
    old.error?.details.includes("compacted") === true,
    `R1: revision ${revision} of the old cluster is not compacted`,
  );
}
