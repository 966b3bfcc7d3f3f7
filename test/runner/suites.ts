import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { TriremeError } from "@trireme/base";
import { findProgram } from "@trireme/machine";
import { SIDE_BY_SIDE, SUSPECT } from "../e2e/schedule.ts";
import { ROOT } from "./files.ts";
import type { Show } from "./lanes.ts";
import { EMPTY, type Result, countLines, hasFailed } from "./results.ts";

/** One run of a suite. */
export interface Job {
  /** The test files, or the name of a suite that is one script. */
  readonly items: readonly string[];
  readonly args: readonly string[];
  readonly show: Show;
  /** Receives each result as soon as it is known. A second result of an item replaces the first. */
  readonly report: (result: Result) => void;
}

/** One suite of `tri test`. */
export interface Suite {
  readonly name: string;
  readonly help: string;
  /** Whether vitest runs it, with one result for each file. */
  readonly hasFiles?: boolean;
  run(job: Job): Promise<void>;
}

const bin = (path: string): readonly string[] => [process.execPath, `node_modules/${path}`];

/** The steps of `check`; each counts as one test. */
const CHECKS: readonly { readonly name: string; readonly command: readonly string[] }[] = [
  { name: "proto lint", command: [...bin("@bufbuild/buf/bin/buf"), "lint"] },
  { name: "proto breaks", command: [process.execPath, "test/protos/main.ts"] },
  // The linter reports the errors of tsc, which would compute all types a second time.
  { name: "types and lint", command: [...bin("oxlint/bin/oxlint"), "--type-aware", "--type-check"] },
  { name: "format", command: [...bin("oxfmt/bin/oxfmt"), "--check"] },
  { name: "nothing unused", command: [...bin("knip/bin/knip.js"), "--no-progress"] },
];

/** Command prefix that terminates a program when this process exits, so that it cannot disturb a later run. */
export const AS_CHILD = findProgram("setpriv") === undefined ? [] : ["setpriv", "--pdeathsig", "TERM"];

const node = (path: string): readonly string[] => [process.execPath, join(ROOT, path)];

/** The suites, with the fast ones first. */
export const SUITES: readonly Suite[] = [
  { name: "check", help: "proto lint and breaks, types, lint, format, nothing unused", run: runChecks },
  vitestSuite("unit", "one module at a time, without a socket, a process or root"),
  vitestSuite("component", "one package with its sockets, programs or mounts"),
  vitestSuite("tidy", "repository rules"),
  scriptSuite("guards", "removes each guard of user data, and requires its test to fail: [WORD...]"),
  scriptSuite("bounds", "memory, disk and delays of three real stores: --full, --only PART, --minutes N"),
  vitestSuite("integration", "several parts together"),
  scriptSuite("fresh", "the manual's first session inside a bare Debian root", ["bash", "test/fresh/fresh.sh"]),
  vitestSuite("e2e", "a local cluster with real clients: --exhaustive runs all cases of a campaign"),
  scriptSuite("chaos", "the blog under random operations and faults, and the verdict: --seed N, --rounds N, --keep"),
  vitestSuite("containers", "the test kit and deploy/compose.yaml in Docker, under faults: --fault NAME"),
  vitestSuite("machines", "the release on Debian 13 with systemd, in containers and a virtual machine"),
  vitestSuite("applications", "eight real applications move in from Docker, meet faults, and move out: -t NAME"),
  scriptSuite("differential", "random projects and commands, compared with docker compose: --seed N, --seeds N"),
  scriptSuite("soak", "writes, rollouts and faults for an hour, to find leaks: --minutes N, --seed N"),
  scriptSuite("month", "the blog through an upgrade and two hours of ordinary days: --minutes N, --seed N"),
  scriptSuite("fuzz", "mutated requests, packets and files; in no tier: [TARGET...] [--minutes N]"),
  scriptSuite(
    "conformance",
    "Kubernetes' e2e.test; in no tier: PATH [--focus RE] [--skip RE] [--jobs N] [--images FILE]",
    node("test/conformance/main.ts"),
    process.cwd(),
  ),
  scriptSuite("faults", "the store's processes under faults F1-F26: [F1 F7 ...] [--rounds N]"),
  simulationSuite("sim", "the store", "test/sim/main.ts"),
  simulationSuite("sim-control", "the control plane", "test/sim/control/main.ts"),
  simulationSuite("sim-projects", "releases", "test/sim/control/projects/main.ts"),
  simulationSuite("sim-data", "users' data", "test/sim/data/main.ts"),
  simulationSuite("sim-year", "400 days without an operator", "test/sim/year/main.ts"),
];

/** Runs at low priority, since a busy machine does not affect virtual time. With SCHED_IDLE, it might never finish. */
function simulationSuite(name: string, subject: string, main: string): Suite {
  const help = `${subject} under faults in virtual time: --seed N, --seeds N, --bugs`;
  return scriptSuite(name, help, ["nice", "-n", "5", ...node(main)]);
}

/** Returns a suite by name. Throws a NotFound error that lists the valid names. */
export function suiteOf(name: string): Suite {
  const found = SUITES.find((suite) => suite.name === name);
  if (found !== undefined) return found;
  const names = SUITES.map((suite) => suite.name).join(", ");
  throw new TriremeError("NotFound", `no suite "${name}"; use "full", "release", "rotation" or one of: ${names}`);
}

async function runChecks({ show, report }: Job): Promise<void> {
  const start = performance.now();
  const failures: string[] = [];
  for (const { name, command } of CHECKS) {
    const { code } = await runVisibly(command, show);
    show(`${code === 0 ? "ok" : "not ok"} ${name}\n`);
    if (code !== 0) failures.push(name);
  }
  report({ ...EMPTY, item: "check", passed: CHECKS.length - failures.length, failures, seconds: secondsSince(start) });
}

function vitestSuite(name: string, help: string): Suite {
  const run = (job: Job): Promise<void> => {
    const env = { ...process.env };
    // vitest rejects unknown options.
    const args = job.args.filter((arg) => arg !== "--exhaustive");
    if (job.args.includes("--exhaustive")) env["TRIREME_EXHAUSTIVE"] = "1";
    if (args.includes("--fault")) env["TRIREME_FAULT"] = args.splice(args.indexOf("--fault"), 2)[1] ?? "";
    const report = (result: Result): void => {
      if (name === "e2e" && hasFailed(result) && !SIDE_BY_SIDE.includes(result.item)) writeFileSync(SUSPECT, "");
      job.report(result);
    };
    // A suite may span several vitest projects, named `<suite>-*`.
    return runVitest({ ...job, report, args: ["--project", name, "--project", `${name}-*`, ...args] }, env);
  };
  return { name, help, hasFiles: true, run };
}

/** Runs test files. A file without a result fails, and so do all files if vitest fails although none of them did. */
export async function runVitest({ items, args, show, report }: Job, env = process.env): Promise<void> {
  const results = new Map<string, Result>();
  const onResult = (result: Result): void => {
    results.set(result.item, result);
    report(result);
  };
  const reporters = ["--reporter=default", `--reporter=${join(import.meta.dirname, "reporter.ts")}`];
  const command = [...bin("vitest/vitest.mjs"), "run", ...items, ...reporters, ...args];
  const { code } = await runVisibly(command, show, { env, onResult });
  const missing = items.filter((item) => !results.has(item));
  const isUnexplained = code !== 0 && missing.length === 0 && ![...results.values()].some(hasFailed);
  for (const item of isUnexplained ? items : missing) {
    report({ ...EMPTY, item, failures: [`no valid result; vitest exited with ${code}`], isRepeatable: true });
  }
}

/** A program that prints `ok NAME` and `not ok NAME` for each test. */
function scriptSuite(name: string, help: string, command = node(`test/${name}/main.ts`), cwd = ROOT): Suite {
  const run = async ({ args, show, report }: Job): Promise<void> => {
    const start = performance.now();
    const { code, output } = await runVisibly([...command, ...args], show, { cwd });
    report(countLines(name, output, code, secondsSince(start)));
  };
  return { name, help, run };
}

/** Runs a command, shows its output as it arrives, and returns its stdout. `onResult` receives those of reporter.ts. */
function runVisibly(
  command: readonly string[],
  show: Show,
  { onResult, ...options }: { cwd?: string; env?: NodeJS.ProcessEnv; onResult?: Job["report"] } = {},
): Promise<{ code: number; output: string }> {
  const [program = "", ...argv] = [...AS_CHILD, ...command];
  return new Promise((resolve, reject) => {
    const results = onResult === undefined ? "ignore" : "pipe";
    const child = spawn(program, argv, { cwd: ROOT, ...options, stdio: ["ignore", "pipe", "pipe", results] });
    let output = "";
    child.stdout!.on("data", (data: Buffer) => {
      show(data);
      output += data.toString();
    });
    child.stderr!.on("data", show);
    if (onResult !== undefined) {
      createInterface(child.stdio[3] as Readable).on("line", (line) => onResult(JSON.parse(line) as Result));
    }
    child.on("error", reject);
    child.on("close", (code) => resolve({ code: code ?? 1, output }));
  });
}

export function secondsSince(start: number): number {
  return (performance.now() - start) / 1000;
}
