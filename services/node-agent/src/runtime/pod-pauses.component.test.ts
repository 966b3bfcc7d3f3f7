import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { sleep } from "@trireme/base";
import { cgroupRoots, killGroup, removeCgroup } from "@trireme/machine";
import { beforeEach, describe, expect, it } from "vitest";
import { PodPauses } from "./pod-pauses.ts";

const PARENT = `/trireme-pauses-${process.pid}`;
const LONG_MS = 600_000;
const roots = cgroupRoots().filter((root) => root.endsWith("/freezer") || existsSync(`${root}/cgroup.controllers`));

describe.each(roots)("a pause in %s", (root) => {
  const group = `${root}${PARENT}/podu`;
  const pauses = new PodPauses(PARENT, [root], { pathOf: (uid) => `${PARENT}/pod${uid}` });
  const pause = (work: (signal: AbortSignal) => unknown, limitMs = LONG_MS): Promise<void> =>
    pauses.during(
      ["u"],
      limitMs,
      async (signal) => void (await work(signal)),
      () => {},
    );
  let echo: () => Promise<unknown>;

  beforeEach(() => {
    const child = spawn("cat");
    mkdirSync(`${group}/container`, { recursive: true });
    writeFileSync(`${group}/container/cgroup.procs`, String(child.pid));
    echo = () => {
      child.stdin.write("x");
      return once(child.stdout, "data");
    };
    return async () => {
      await killGroup(PARENT, [root]);
      removeCgroup(PARENT, [root]);
    };
  });

  it("stops the processes until the work is done", async () => {
    let reply: Promise<unknown> | undefined;
    await pause(async () => expect(await Promise.race([(reply = echo()), sleep(50)])).toBeUndefined());
    await reply;
  });

  it("ends at its limit while the agent is blocked, and rejects the work", async () => {
    const script = `while grep -qsE 'FROZEN|frozen 1' ${group}/freezer.state ${group}/cgroup.events; do sleep 0.05; done`;
    await expect(pause(() => execFileSync("sh", ["-c", script], { timeout: 30_000 }), 500)).rejects.toThrow(
      "its limit",
    );
    await echo();
  });

  it("reports no more than its limit, although the agent was blocked for longer (seed 855131 of sim-data)", async () => {
    const block = async (): Promise<void> => void execFileSync("sleep", ["1"]);
    const lengths: number[] = [];
    await expect(pauses.during(["u"], 500, block, (ms) => lengths.push(ms))).rejects.toThrow("its limit");
    expect(lengths).toEqual([500]);
  });

  it("ends when the pod is deleted", async () => {
    await expect(pause(() => Promise.all([echo(), Promise.resolve(pauses.interrupt("u"))]))).rejects.toThrow("deleted");
  });

  it("does not prevent a kill", async () => {
    let left: readonly number[] | undefined;
    await Promise.allSettled([pause(async () => (left = await killGroup(PARENT, [root])))]);
    expect(left).toEqual([]);
  });

  it("repeats a probe that it has interrupted, and no other", async () => {
    let runs = 0;
    const check = async (): Promise<{ ok: boolean }> => {
      if (++runs === 1) await pause(() => {});
      return { ok: false };
    };
    await pauses.probe("u", check);
    expect(runs).toBe(2);
  });
});
