import { spawn } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { StoreCluster, until } from "./store-cluster.ts";
import type { StoreMember } from "./store-cluster.ts";

// Runs three store processes with real files and network links. Each test injects a fault and compares acknowledged
// requests with the state afterwards.

const UNAVAILABLE = /etcdserver: (no leader|request timed out|leader changed)/;

/** Returns "ok" with the value of a promise, or the message of its error. */
const outcome = async (work: Promise<unknown>): Promise<string> => {
  try {
    return `ok ${String(await work)}`;
  } catch (error) {
    return (error as Error).message;
  }
};

describe("three stores", () => {
  const cluster = new StoreCluster(["--snapshot-bytes=65536", "--trailing-entries=100"]);
  const all = cluster.members;
  const any = (): StoreMember => all[0]!;

  beforeAll(() => cluster.start());
  // Members may still be reconnecting after the fault of the previous test.
  beforeEach(() => cluster.synced());
  afterAll(async () => {
    // The logs explain most failures.
    if (process.env["VERBOSE"] !== undefined)
      for (const member of all) console.log(member.name, member.log().slice(-4000));
    await cluster.stop();
  });

  it("support etcdctl put, get, del, txn, watch, member list and endpoint status", async () => {
    const ctl = async (...args: string[]): Promise<string> => {
      const { ok, stdout, stderr } = await cluster.etcdctl(all, [], args);
      expect(ok, `etcdctl ${args.join(" ")}: ${stderr}`).toBe(true);
      return stdout;
    };
    expect(await ctl("put", "ctl/a", "1")).toBe("OK\n");
    expect(await ctl("get", "ctl/a", "--print-value-only")).toBe("1\n");

    const watch = spawn("etcdctl", [...cluster.etcdctlFlags([any()]), "watch", "ctl/", "--prefix", "--prev-kv"], {
      env: { ...process.env, ETCDCTL_API: "3" },
      stdio: ["ignore", "pipe", "inherit"],
    });
    let seen = "";
    watch.stdout.on("data", (data: Buffer) => (seen += data.toString()));
    // etcdctl does not report when the watch has started: write until the first event arrives.
    await until("a first event", async () => {
      await ctl("put", "ctl/a", "2");
      return seen.includes("PUT") ? true : undefined;
    });
    await ctl("put", "ctl/b", "3");
    expect(await ctl("del", "ctl/a")).toBe("1\n");
    await until("the deletion", () => (seen.includes("DELETE\nctl/a\n2\nctl/a\n") ? true : undefined));
    watch.kill("SIGKILL");
    expect(seen).toContain("PUT\nctl/b\n3\n");

    const txn = spawn("etcdctl", [...cluster.etcdctlFlags(all), "txn"], { env: { ...process.env, ETCDCTL_API: "3" } });
    let output = "";
    txn.stdout.on("data", (data: Buffer) => (output += data.toString()));
    txn.stdin.end('value("ctl/b") = "3"\n\nput ctl/c yes\n\nput ctl/c no\n\n');
    await new Promise((resolve) => txn.once("close", resolve));
    expect(output).toContain("SUCCESS");
    expect(await ctl("get", "ctl/c", "--print-value-only")).toBe("yes\n");

    const members = await ctl("member", "list");
    for (const { name, address } of all) expect(members).toMatch(new RegExp(`started, ${name}, .*${address}:2380`));
    const statuses = await Promise.all(all.map((member) => until("a status", () => member.status())));
    expect(new Set(statuses.map((status) => status?.leader)).size).toBe(1);
    expect(new Set(statuses.map((status) => status?.memberId)).size).toBe(3);
    // etcdctl 3.4 prints the health to stderr.
    const { stdout, stderr } = await cluster.etcdctl(all, [], ["endpoint", "health"]);
    expect(`${stdout}${stderr}`.match(/is healthy/g)).toHaveLength(3);
  });

  it("sync before acknowledging: 100 serial puts cause 100 syncs on the leader and on a follower", async () => {
    const leader = await cluster.leader();
    const [follower, third] = cluster.others(leader);
    // Pause the third member, so that every put needs a sync on this follower. Otherwise it could batch several puts.
    process.kill(third!.pid!, "SIGSTOP");
    const traced = [leader, follower!].map((member) => {
      const file = join(cluster.dir, `${member.name}.strace`);
      const strace = spawn("strace", ["-f", "-e", "trace=fdatasync,fsync", "-o", file, "-p", String(member.pid)], {
        stdio: ["ignore", "ignore", "pipe"],
      });
      return { file, strace, member };
    });
    await Promise.all(traced.map(({ strace }) => new Promise((resolve) => strace.stderr.once("data", resolve))));
    try {
      for (let i = 0; i < 100; i++) await leader.put(`sync/${i}`, "x");
    } finally {
      process.kill(third!.pid!, "SIGCONT");
    }
    for (const { strace } of traced) {
      const gone = new Promise((resolve) => strace.once("exit", resolve));
      strace.kill("SIGINT");
      await gone;
    }
    for (const { file, member } of traced) {
      // Do not match strace's "resumed" lines, which continue a call that has already been counted.
      const syncs = readFileSync(file, "utf8").match(/f(data)?sync\(\d+/g) ?? [];
      expect(syncs.length, `${member.name} (${member === leader ? "leader" : "follower"})`).toBeGreaterThanOrEqual(100);
    }
  });

  it("return a write that another member acknowledged", async () => {
    for (let i = 0; i < 30; i++) {
      await all[i % 3]!.put("fresh", `v${i}`);
      expect(await all[(i + 1) % 3]!.get("fresh")).toBe(`v${i}`);
    }
  });

  it("reject puts and linearizable reads without a quorum, and serve serializable reads", async () => {
    await any().put("quorum", "before");
    const survivor = (await cluster.leader()) === all[2] ? all[2] : all[1];
    await until("the value on the survivor", async () =>
      (await survivor!.get("quorum", { serializable: true })) === "before" ? true : undefined,
    );
    const killed = cluster.others(survivor!);
    await Promise.all(killed.map((member) => member.kill()));
    const [put, get, command] = await Promise.all([
      outcome(survivor!.put("quorum", "during", 15_000)),
      outcome(survivor!.get("quorum", { timeoutMs: 15_000 })),
      // etcdctl reports the same error.
      survivor!.etcdctl("put", "quorum", "by hand"),
    ]);
    expect(put).toMatch(UNAVAILABLE);
    expect(get).toMatch(UNAVAILABLE);
    expect(command.ok).toBe(false);
    expect(command.stderr).toMatch(UNAVAILABLE);
    expect(await survivor!.get("quorum", { serializable: true })).toBe("before");

    for (const member of killed) member.start();
    await cluster.synced();
    await any().put("quorum", "after");
    for (const member of all) expect(await member.get("quorum")).toBe("after");
  });

  it("acknowledge no writes and serve no stale reads on a partitioned leader", async () => {
    const leader = await cluster.leader();
    await leader.put("cut", "before");
    leader.link("down");
    // These clients run in the leader's network namespace, so they still reach it.
    const attempts = Array.from({ length: 5 }, (_, i) =>
      leader.etcdctl("--command-timeout=5s", "put", `cut/lost${i}`, "never acknowledged"),
    );
    const reads = [leader.etcdctl("--command-timeout=5s", "get", "cut")];
    const rest = cluster.others(leader);
    const successor = await cluster.leader(rest);
    await successor.put("cut", "newer");
    for (const result of await Promise.all(attempts)) expect(result.ok, result.stdout).toBe(false);
    for (const result of await Promise.all(reads)) expect(result.ok, result.stdout).toBe(false);
    const local = await leader.etcdctl("get", "cut", "--consistency=s", "--print-value-only");
    expect(local.stdout).toBe("before\n");

    leader.link("up");
    expect(await until("the old leader to follow the new one", () => leader.get("cut", { timeoutMs: 2000 }))).toBe(
      "newer",
    );
    // The old leader returns as a follower, without an election (B33).
    expect(await cluster.leader()).toBe(successor);
  });

  it("serve no stale reads on a leader that was paused", async () => {
    const leader = await cluster.leader();
    const rest = cluster.others(leader);
    await leader.put("stop", "before");
    leader.signal("SIGSTOP");
    // Sent while the leader is paused. Its response must include the writes acknowledged in the meantime.
    const read = outcome(leader.get("stop", { timeoutMs: 20_000 }));
    const write = outcome(leader.put("stop/lost", "x", 20_000));
    const successor = await cluster.leader(rest);
    await successor.put("stop", "newer");
    let acknowledged = false;
    void write.then((result) => (acknowledged = result.startsWith("ok")));
    await new Promise((resolve) => setTimeout(resolve, 300));
    expect(acknowledged).toBe(false);
    leader.signal("SIGCONT");
    // The read fails or returns the new value. The write may still be applied by the new leader.
    expect(await read).toMatch(/^ok newer$|etcdserver: |UNAVAILABLE/);
    await write;
    await cluster.synced();
    expect(await leader.get("stop")).toBe("newer");
  });

  it("elect a leader when it is killed, without losing acknowledged writes", async () => {
    const leader = await cluster.leader();
    const rest = cluster.others(leader);
    const acknowledged: string[] = [];
    let stop = false;
    const writer = async (member: StoreMember, id: number): Promise<void> => {
      for (let i = 0; !stop; i++) {
        const key = `kill/${id}/${String(i).padStart(5, "0")}`;
        const result = await outcome(member.put(key, key, 5000));
        if (!result.startsWith("ok")) continue;
        acknowledged.push(key);
      }
    };
    const writers = [0, 1, 2, 3].map((id) => writer(rest[id % 2]!, id));
    await until("some writes", () => (acknowledged.length > 100 ? true : undefined));
    await leader.kill();
    const before = acknowledged.length;
    await until("writes to resume", () => (acknowledged.length > before + 100 ? true : undefined));
    stop = true;
    await Promise.all(writers);
    leader.start();
    await until("the killed member", () => leader.get("kill", { timeoutMs: 1000 }).then(() => true));
    const stored = await leader.range("kill/", "kill0");
    expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
  });

  it("send a snapshot to a member whose next entries are compacted", async () => {
    const leader = await cluster.leader();
    const [away, other] = cluster.others(leader);
    await away!.kill();
    // Snapshots are only taken once the log outgrows the state, so write many versions of one key and compact them.
    let revision = 0n;
    for (let i = 0; i < 10; i++) {
      const value = String(i).repeat(2000);
      const revisions = await Promise.all(Array.from({ length: 50 }, () => leader.put("away", value)));
      revision = revisions.reduce((a, b) => (a > b ? a : b));
    }
    expect((await leader.etcdctl("compact", String(revision))).ok).toBe(true);
    await until("a snapshot", () => (leader.log().includes("snapshot written") ? true : undefined));
    await leader.put("away", "last");
    away!.start();
    await until("the member that was away", async () =>
      (await away!.get("away", { serializable: true, timeoutMs: 2000 })) === "last" ? true : undefined,
    );
    expect(away!.log()).toContain("snapshot installed");
    // The member votes again: it forms a quorum with the leader while the third member is down.
    await other!.kill();
    expect(await outcome(leader.put("away", "back", 10_000))).toMatch(/^ok/);
    other!.start();
    await until("all members", () => other!.get("away", { timeoutMs: 1000 }));
  });

  it("F13: elect another leader when the leader's disk hangs, and only re-elect it after its writes complete (B26, B27)", async () => {
    const leader = await cluster.leader();
    const rest = cluster.others(leader);
    const hang = ["-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=6s", "-p", String(leader.pid)];
    const strace = spawn("strace", hang, { stdio: ["ignore", "ignore", "pipe"] });
    await new Promise((resolve) => strace.stderr.once("data", resolve));
    strace.stderr.resume();
    // This write hits the leader's hung disk. The test does not depend on its outcome.
    const met = outcome(leader.put("hang", "met", 20_000));
    const successor = await cluster.leader(rest);
    for (let i = 0; i < 20; i++) await successor.put("hang/after", String(i));
    expect(leader.log()).toContain("disk write is taking longer than an election timeout");
    const gone = new Promise((resolve) => strace.once("exit", resolve));
    strace.kill("SIGINT");
    await gone;
    await met;
    await until("the disk to recover", () => (leader.log().includes("disk writes recovered") ? true : undefined));
    expect(await until("the old leader", () => leader.get("hang/after", { timeoutMs: 2000 }))).toBe("19");
  });

  it("keep all acknowledged puts when all members are killed at once", async () => {
    const acknowledged = new Map<string, number>();
    const sent = new Map<string, number>();
    let stop = false;
    const writer = async (id: number): Promise<void> => {
      const key = `all/${id}`;
      for (let i = 1; !stop; i++) {
        sent.set(key, i);
        const result = await outcome(all[id % 3]!.put(key, String(i), 4000));
        if (result.startsWith("ok")) acknowledged.set(key, i);
      }
    };
    const writers = Array.from({ length: 12 }, (_, id) => writer(id));
    const total = (): number => [...acknowledged.values()].reduce((sum, count) => sum + count, 0);
    await until("300 writes", () => (total() > 300 ? true : undefined));
    for (const member of all) member.signal("SIGKILL");
    stop = true;
    await Promise.all(all.map((member) => member.kill()));
    await Promise.all(writers);
    // Restart the members in a different order.
    for (const member of [all[2]!, all[0]!, all[1]!]) member.start();
    await cluster.leader();
    for (const member of all) {
      const stored = await until(`the state of ${member.name}`, () =>
        member.range("all/", "all0", { timeoutMs: 2000 }),
      );
      for (const [key, count] of acknowledged) {
        // Later writes of unknown outcome may have been applied.
        expect(Number(stored.get(key)), key).toBeGreaterThanOrEqual(count);
        expect(Number(stored.get(key)), key).toBeLessThanOrEqual(sent.get(key)!);
      }
    }
  });

  it("do not start a member without its data under its old ID, since it could vote twice", async () => {
    const lost = all[1]!;
    await lost.kill();
    rmSync(lost.dataDir, { recursive: true });
    lost.start();
    expect(await lost.ended()).toBe(1);
    expect(lost.log()).toMatch(/member [0-9a-f]+ has already been bootstrapped.*must not use its old ID/);
    await cluster.leader(cluster.others(lost));
    expect(await outcome(all[0]!.put("lost", "1"))).toMatch(/^ok/);
  });
});
