import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type ChildSpec, readLivePid, writePidFile } from "@trireme/machine";
import { afterAll, afterEach, describe, expect, it } from "vitest";
import { INITIAL_RESTART_STATE, decideRestart, isFinal } from "./decide.ts";
import { Supervisor } from "./supervisor.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-supervisor-"));
const running: Supervisor[] = [];
const pidFiles: string[] = [];

afterEach(() => {
  for (const supervisor of running.splice(0)) supervisor.stop();
  for (const file of pidFiles.splice(0)) {
    const id = readLivePid(file);
    if (id !== undefined) process.kill(id.pid, "SIGKILL");
  }
});

afterAll(() => rmSync(dir, { recursive: true, force: true }));

function child(name: string, script: string, more: Partial<ChildSpec> = {}): ChildSpec {
  const pidFile = join(dir, `${name}.pid`);
  pidFiles.push(pidFile);
  return { name, command: ["sh", "-c", script], logFile: join(dir, `${name}.log`), pidFile, ...more };
}

function supervise(...children: ChildSpec[]): { supervisor: Supervisor; logged: string[] } {
  const logged: string[] = [];
  const supervisor = new Supervisor((message, keys) => void logged.push(`${message} ${String(keys.child)}`));
  running.push(supervisor);
  supervisor.apply({ name: "test", children });
  return { supervisor, logged };
}

async function until(condition: () => boolean): Promise<void> {
  const deadline = performance.now() + 20_000;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error("not within 20 s");
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

it("runs a child whose pid file cannot be written, and writes the file later", async () => {
  const spec = child("unrecorded", "exec sleep 60");
  mkdirSync(spec.pidFile);
  const { supervisor, logged } = supervise(spec);
  expect(logged).toEqual(["failed to write pid file, will retry undefined", "child started unrecorded"]);
  rmSync(spec.pidFile, { recursive: true });
  supervisor.apply({ name: "test", children: [spec] });
  expect(readLivePid(spec.pidFile)).toBeDefined();
});

it("terminates a child when another one has exited for good, and does not start it again", async () => {
  const file = join(dir, "gone");
  const dependent = child("dependent", "exec sleep 60", { stopFile: file });
  const { logged, supervisor } = supervise(dependent, child("leaving", "exit 3", { final: { code: 3, file } }));
  await until(() => logged.includes("child exited dependent"));
  supervisor.stop();
  expect(supervise(dependent).logged).toEqual([]);
});

it("starts a child once its log can be opened", async () => {
  const spec = child("unlogged", "exec sleep 60");
  mkdirSync(spec.logFile);
  expect(supervise(spec).logged).toEqual(["failed to start child unlogged"]);
  rmSync(spec.logFile, { recursive: true });
  await until(() => readLivePid(spec.pidFile) !== undefined);
});

describe("decideRestart", () => {
  it("restarts immediately, then backs off to five seconds", () => {
    let state = INITIAL_RESTART_STATE;
    const delays: number[] = [];
    for (let i = 0; i < 9; i++) {
      const decision = decideRestart(state, 50);
      state = decision.state;
      delays.push(decision.delayMs);
    }
    expect(delays).toEqual([0, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
  });

  it("resets the backoff after a stable run", () => {
    expect(decideRestart({ failures: 7 }, 60_000)).toEqual({ state: { failures: 1 }, delayMs: 0 });
  });
});

describe("isFinal", () => {
  it("matches only the configured exit code", () => {
    expect(isFinal(3, 3)).toBe(true);
    for (const code of [0, 1, null, undefined]) expect(isFinal(code, 3)).toBe(false);
    expect(isFinal(3, undefined)).toBe(false);
    expect(isFinal(undefined, undefined)).toBe(false);
  });
});

describe("Supervisor", () => {
  it("restarts a child, except while its hold file exists", async () => {
    const hold = join(dir, "hold");
    const one = child("again", "echo started; exec sleep 60", { holdFile: hold });
    const { supervisor } = supervise(one);
    const starts = (): number => readFileSync(one.logFile, "utf8").match(/started/g)?.length ?? 0;
    await until(() => starts() === 1);
    const first = readLivePid(one.pidFile);
    process.kill(first!.pid, "SIGKILL");
    await until(() => (readLivePid(one.pidFile)?.pid ?? first?.pid) !== first?.pid);
    writeFileSync(hold, "");
    await until(() => starts() === 2);
    const second = readLivePid(one.pidFile);
    process.kill(second!.pid, "SIGKILL");
    await until(() => readLivePid(one.pidFile) === undefined);
    await new Promise((resolve) => setTimeout(resolve, 200));
    expect(readLivePid(one.pidFile)).toBeUndefined();
    rmSync(hold);
    supervisor.apply({ name: "test", children: [one] });
    await until(() => starts() === 3);
  });

  it("starts a child only while the file that it needs exists", async () => {
    const needsFile = join(dir, "not", "yet", "needed");
    const one = child("needy", "exec sleep 60", { needsFile });
    const { logged } = supervise(one);
    mkdirSync(join(dir, "not", "yet"), { recursive: true });
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect(readLivePid(one.pidFile)).toBeUndefined();
    writeFileSync(needsFile, "");
    await until(() => readLivePid(one.pidFile) !== undefined);
    expect(logged).toEqual(["child started needy"]);
  });

  it("leaves children running, and the next supervisor adopts and restarts them", async () => {
    const one = child("adopted", "exec sleep 60");
    const { supervisor } = supervise(one);
    await until(() => readLivePid(one.pidFile) !== undefined);
    const before = readLivePid(one.pidFile);
    supervisor.stop();
    const successor = supervise(one);
    expect(readLivePid(one.pidFile)).toEqual(before);
    expect(successor.logged).toEqual(["child adopted adopted"]);
    process.kill(before!.pid, "SIGKILL");
    await until(() => (readLivePid(one.pidFile)?.pid ?? before?.pid) !== before?.pid);
    expect(successor.logged).toContain("adopted child exited adopted");
  });

  it("does not restart a child after its final exit code until the marker file is deleted", async () => {
    const file = join(dir, "final.json");
    const one = child("final", "echo started; exit 3", { final: { code: 3, file } });
    const { supervisor, logged } = supervise(one);
    const starts = (): number => readFileSync(one.logFile, "utf8").match(/started/g)?.length ?? 0;
    await until(() => existsSync(file));
    expect(JSON.parse(readFileSync(file, "utf8"))).toMatchObject({ child: "final", code: 3 });
    expect(logged.at(-1)).toBe("child will not be restarted final");
    supervisor.apply({ name: "test", children: [one] });
    supervisor.stop();
    const successor = supervise(one);
    expect(successor.logged).toEqual([]);
    expect(starts()).toBe(1);
    rmSync(file);
    successor.supervisor.apply({ name: "test", children: [one] });
    await until(() => starts() === 2);
  });

  it("reloads a child when its file changes, and an adopted child once", async () => {
    const reloads = join(dir, "reloads.crt");
    writeFileSync(reloads, "one");
    const script = "trap 'echo reloaded' HUP; echo started; while :; do sleep 0.05; done";
    const one = child("reloading", script, { reloads });
    const { supervisor, logged } = supervise(one);
    const count = (word: string): number => readFileSync(one.logFile, "utf8").split(word).length - 1;
    await until(() => count("started") === 1);
    writePidFile(reloads, { pid: 1, startTime: "as a whole, by rename" });
    await until(() => count("reloaded") === 1);
    expect(logged.filter((line) => line.startsWith("child reloaded"))).toHaveLength(1);
    supervisor.stop();
    supervise(one);
    await until(() => count("reloaded") === 2);
    expect(count("started")).toBe(1);
  });

  it("logs a program that does not exist, and retries with backoff", async () => {
    const one = child("missing", "");
    const { logged } = supervise({ ...one, command: ["/no/such/program"] });
    await until(() => logged.filter((line) => line === "failed to start child missing").length >= 3);
    expect(existsSync(one.pidFile)).toBe(false);
  });
});
