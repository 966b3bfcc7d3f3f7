// Measures the write outage after the leader is lost. Sends puts to the other two members every 10 ms. The outage ends
// when a put sent after the fault is acknowledged.
import { sleep } from "@trireme/base";
import { Metadata } from "@grpc/grpc-js";
import { KVClient, PutRequest } from "@trireme/proto/etcdserverpb/rpc";
import { CHANNEL_OPTIONS } from "./load-clients.ts";
import type { LoopbackStores } from "./loopback.ts";

const EVERY_MS = 10;
const DEADLINE_MS = 1_000;
const TIMEOUT_MS = 30_000;
/** Lets clients reconnect to the restarted member before the next run. */
const SETTLE_MS = 2_000;

export type Loss = "SIGKILL" | "SIGSTOP";

/**
 * Stops the leader, and returns the seconds until another member acknowledges a write. Restarts the leader afterwards.
 */
export async function outage(stores: LoopbackStores, loss: Loss): Promise<number> {
  const { member: leader } = await stores.leader();
  const survivors = stores.members.filter((member) => member !== leader);
  const clients = survivors.map(({ endpoint }) => new KVClient(endpoint, stores.credentials(), CHANNEL_OPTIONS));
  const put = (kv: KVClient): Promise<boolean> =>
    new Promise((resolve) => {
      const request = PutRequest.fromPartial({
        key: Buffer.from("/registry/bench/failover"),
        value: Buffer.alloc(256),
      });
      kv.put(request, new Metadata(), { deadline: Date.now() + DEADLINE_MS }, (error) => resolve(error === null));
    });
  try {
    if (!(await Promise.all(clients.map(put))).every(Boolean)) throw new Error("a follower does not accept writes");
    process.kill(stores.pid(leader), loss);
    const lostAt = performance.now();
    let endedAt: number | undefined;
    for (let i = 0; endedAt === undefined; i++) {
      if (performance.now() - lostAt > TIMEOUT_MS) throw new Error(`no writes within ${TIMEOUT_MS} ms after ${loss}`);
      void put(clients[i % clients.length]!).then((ok) => {
        if (ok) endedAt ??= performance.now();
      });
      await sleep(EVERY_MS);
    }
    return (endedAt - lostAt) / 1000;
  } finally {
    if (loss === "SIGSTOP") process.kill(stores.pid(leader), "SIGCONT");
    else {
      await stores.kill(leader);
      stores.run(leader);
    }
    for (const client of clients) client.close();
    await stores.leader();
    await sleep(SETTLE_MS);
  }
}
