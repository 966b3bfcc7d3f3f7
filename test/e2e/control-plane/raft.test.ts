/**
 * Goal: the three stores replicate writes with Raft and sync them before acknowledging. Method: etcdctl against the
 * running servers, strace on their sync calls, partitioned links and killed hosts.
 */
import { spawn } from "node:child_process";
import { beforeAll, describe, expect, it } from "vitest";
import { type ClusterStatus, ensureCluster, etcdctl, inHost, settledStatus, status, triOk } from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const SYNC_PUTS = 100;

async function put(key: string, value: string, endpoints?: readonly string[]): Promise<void> {
  const done = await etcdctl(["put", key, value], endpoints === undefined ? {} : { endpoints });
  if (done.code !== 0 || !done.stdout.includes("OK")) throw new Error(done.stderr);
}

async function get(key: string, endpoints: readonly string[], ...flags: string[]): Promise<string> {
  const done = await etcdctl(["get", key, "--print-value-only", ...flags], { endpoints, timeoutMs: 15_000 });
  if (done.code !== 0) throw new Error(done.stderr);
  return done.stdout.trim();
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

  it("acknowledges no writes on a partitioned leader, and returns no stale reads after it heals", async () => {
    const now = await settledStatus();
    const leader = leaderOf(now);
    await put("/e2e/cut", "before", [leader.endpoints.etcd]);
    await triOk("host", "cut", leader.name);
    try {
      const { cacert, cert, key } = now.etcd;
      const flags = ["--cacert", cacert, "--cert", cert, "--key", key, "--command-timeout=3s"];
      const env = { ETCDCTL_API: "3" };
      const args = ["--endpoints", leader.endpoints.etcd, ...flags, "put", "/e2e/cut", "in the minority"];
      const alone = await inHost(leader.netns, "etcdctl", args, { env, timeoutMs: 15_000 });
      expect(alone.code).not.toBe(0);
      const others = now.servers.filter((server) => server.name !== leader.name);
      await eventually("the majority writes", () => put("/e2e/cut", "in the majority", [others[0]!.endpoints.etcd]));
    } finally {
      await triOk("host", "heal", leader.name);
    }
    const first = await eventually("the healed member responds", () => get("/e2e/cut", [leader.endpoints.etcd]));
    expect(first).toBe("in the majority");
  });

  it("rejects puts and linearizable gets without quorum, and serves serializable gets", async () => {
    const now = await settled();
    await put("/e2e/quorum", "kept");
    const [survivor, ...others] = now.servers;
    await eventually("the survivor has applied the put", async () => {
      expectThat((await get("/e2e/quorum", [survivor!.endpoints.etcd], "--consistency=s")) === "kept", "not yet");
    });
    const names = others.map(({ name }) => name);
    await triOk("host", "kill", ...names);
    try {
      const endpoints = [survivor!.endpoints.etcd];
      // etcdctl retries reads until this timeout.
      const timeout = "--command-timeout=5s";
      const [denied, read] = await Promise.all([
        // Use a separate key: the rejected put may still be committed when the other members return.
        etcdctl(["put", "/e2e/rejected", "x", timeout], { endpoints, timeoutMs: 30_000 }),
        etcdctl(["get", "/e2e/quorum", timeout], { endpoints, timeoutMs: 30_000 }),
      ]);
      for (const rejected of [denied, read]) {
        expect(rejected.code).not.toBe(0);
        expect(rejected.stderr).toMatch(/no leader|request timed out/);
      }
      expect(await get("/e2e/quorum", endpoints, "--consistency=s")).toBe("kept");
    } finally {
      await triOk("host", "start", ...names);
    }
    const after = await settled();
    for (const server of after.servers) expect(await get("/e2e/quorum", [server.endpoints.etcd])).toBe("kept");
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
