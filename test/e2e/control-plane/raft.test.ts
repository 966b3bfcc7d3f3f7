/**
 * Goal: the stores of a cluster sync writes to disk before acknowledging. Method: etcdctl against the running servers,
 * and strace on their sync calls. test/integration/store-raft.test.ts has partitions and lost members.
 */
import { spawn } from "node:child_process";
import { beforeAll, describe, expect, it } from "vitest";
import { type ClusterStatus, ensureCluster, etcdctl, settledStatus, status } from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const SYNC_PUTS = 100;

async function put(key: string, value: string, endpoints?: readonly string[]): Promise<void> {
  const done = await etcdctl(["put", key, value], endpoints === undefined ? {} : { endpoints });
  if (done.code !== 0 || !done.stdout.includes("OK")) throw new Error(done.stderr);
}

/** Traces a process while `work` runs. Returns a function that counts its successful fsync and fdatasync calls. */
async function countSyncs(pid: number, work: () => Promise<void>): Promise<() => number> {
  const tracer = spawn("strace", ["-f", "-e", "trace=fdatasync,fsync", "-p", String(pid)], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let text = "";
  tracer.stderr.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
  await eventually("strace attached", () => expectThat(text.includes("attached"), text));
  await work();
  tracer.kill("SIGINT");
  await new Promise((resolve) => tracer.on("close", resolve));
  return () =>
    text
      .split("\n")
      .filter((line) => /fd?a?t?a?sync\(\d+\)|<\.\.\. fd?a?t?a?sync resumed/.test(line) && line.includes("= 0")).length;
}

const leaderOf = (now: ClusterStatus) => now.servers.find((server) => server.leader)!;

async function settled(): Promise<ClusterStatus> {
  return eventually("three servers and a leader", async () => {
    const now = await status();
    expectThat(now.servers.filter((server) => server.leader).length === 1, "no leader");
    for (const server of now.servers) await put(`/e2e/settled/${server.name}`, "x", [server.endpoints.etcd]);
    return now;
  });
}

describe("raft", () => {
  beforeAll(async () => {
    await ensureCluster();
    await settled();
  });

  it("syncs each serial put on the leader and on a follower", async () => {
    const now = await settledStatus();
    const leader = leaderOf(now);
    const follower = now.servers.find((server) => !server.leader)!;
    let followerSyncs = (): number => 0;
    const leaderSyncs = await countSyncs(leader.pids.store, async () => {
      followerSyncs = await countSyncs(follower.pids.store, async () => {
        // Write through the follower, which could otherwise fall behind and sync several puts at once.
        for (let i = 0; i < SYNC_PUTS; i++) await put("/e2e/sync", String(i), [follower.endpoints.etcd]);
      });
    });
    expect(leaderSyncs()).toBeGreaterThanOrEqual(SYNC_PUTS);
    expect(followerSyncs()).toBeGreaterThanOrEqual(SYNC_PUTS);
  });

  it("returns members, status and health to etcdctl", async () => {
    const members = await etcdctl(["member", "list"]);
    expect(members.stdout.trim().split("\n")).toHaveLength(3);
    for (const name of ["server1", "server2", "server3"]) expect(members.stdout).toContain(name);
    const response = await etcdctl(["endpoint", "status"]);
    expect(response.stdout.match(/true/g)?.length).toBeGreaterThanOrEqual(1);
    expect((await etcdctl(["endpoint", "health"])).code).toBe(0);
  });
});
