import { spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { builderOf } from "@trireme/cli";
import { type SuiteResult, type VitestReport, countLines, countReport } from "./results.ts";

/** One suite of `tri test`. */
export interface Suite {
  readonly name: string;
  readonly help: string;
  /**
   * Name of an earlier suite to run concurrently with, if both are selected. For suites that are network-bound or pure
   * computation. Output is still printed in suite order.
   */
  readonly beside?: string;
  run(root: string, extra: readonly string[], show?: Show): Promise<SuiteResult>;
}

/** A suite with its arguments. */
export interface Selected extends Suite {
  readonly args: readonly string[];
}

/** Receives a suite's output. */
export type Show = (text: string | Buffer) => void;
const onTerminal: Show = (text) => void process.stdout.write(text);

const bin = (path: string): readonly string[] => [process.execPath, `node_modules/${path}`];

/** The steps of `check`; each counts as one test. */
const CHECKS: readonly { readonly name: string; readonly command: readonly string[] }[] = [
  { name: "proto lint", command: [...bin("@bufbuild/buf/bin/buf"), "lint"] },
  { name: "types", command: [...bin("typescript/bin/tsc"), "-p", "."] },
  { name: "types of the web interface", command: [...bin("typescript/bin/tsc"), "-p", "services/ui"] },
  { name: "lint", command: [...bin("oxlint/bin/oxlint"), "--type-aware"] },
  { name: "format", command: [...bin("oxfmt/bin/oxfmt"), "--check"] },
  { name: "nothing unused", command: [...bin("knip/bin/knip.js"), "--no-progress"] },
];

/**
 * Command prefix that lowers a program's priority and terminates it when this process exits. With SCHED_IDLE, it would
 * never finish on a machine that has other work.
 */
const NICE = ["setpriv", "--pdeathsig", "TERM", "nice", "-n", "5"] as const;

/** Unit tests spend about half of their time waiting, so two workers keep a core busy. */
const UNIT_WORKERS = 2 * availableParallelism();

const CONFORMANCE = "test/conformance/main.ts";

/** The suites, with the fast ones first. */
export const SUITES: readonly Suite[] = [
  { name: "check", help: "proto lint, types, lint, format, nothing unused", run: runChecks },
  vitestSuite("unit", "one module at a time", [`--maxWorkers=${UNIT_WORKERS}`]),
  vitestSuite("tidy", "repository rules"),
  {
    name: "bounds",
    help: "memory, disk and delays of three real stores: --full, --only PART, --minutes N",
    run: (root, extra) => runScript("bounds", [process.execPath, "test/bounds/main.ts"], root, extra),
  },
  vitestSuite("integration", "several parts together"),
  {
    name: "fresh",
    help: "the manual's first session inside a bare Debian root",
    beside: "integration",
    run: (root, _, show) => runScript("fresh", ["bash", "test/fresh/fresh.sh"], root, [], show),
  },
  vitestSuite("e2e", "a local cluster with real clients"),
  chaosSuite(),
  vitestSuite("machines", "the release on Debian 13 with systemd, in containers and a virtual machine"),
  {
    name: "soak",
    help: "writes, rollouts and faults for an hour, to find leaks; in no tier: --minutes N, --seed N",
    run: (root, extra) => runScript("soak", [process.execPath, "test/soak/main.ts"], root, extra),
  },
  {
    name: "conformance",
    help: "Kubernetes' e2e.test; in no tier: PATH [--focus RE] [--skip RE] [--jobs N] [--images FILE]",
    run: (root, extra) => runScript("conformance", [process.execPath, join(root, CONFORMANCE)], process.cwd(), extra),
  },
  {
    name: "faults",
    help: "the store's processes under faults F1-F26: [F1 F7 ...] [--rounds N]",
    run: (root, extra) => runScript("faults", [process.execPath, "test/faults/main.ts"], root, extra),
  },
  simulationSuite("sim", "the store", "test/sim/main.ts"),
  simulationSuite("sim-control", "the control plane", "test/sim/control/main.ts"),
];

function simulationSuite(name: string, subject: string, main: string): Suite {
  return {
    name,
    help: `${subject} under faults in virtual time: --seed N, --seeds N, --bugs`,
    beside: "integration",
    // Runs at low priority: a busy machine does not affect virtual time.
    run: (root, extra, show) =>
      runScript(name, [...(show === undefined ? [] : NICE), process.execPath, main], root, extra, show),
  };
}

/** Returns a suite by name. Throws a NotFound error that lists the valid names. */
export function suiteOf(name: string): Suite {
  const found = SUITES.find((suite) => suite.name === name);
  if (found !== undefined) return found;
  const names = SUITES.map((suite) => suite.name).join(", ");
  throw new TriremeError("NotFound", `no suite "${name}"; use "full" or one of: ${names}`);
}

/** Runs suites in order, starting each `beside` suite concurrently with the suite it names. Output stays in order. */
export async function runSuites(
  root: string,
  suites: readonly Selected[],
  show: Show = onTerminal,
): Promise<SuiteResult[]> {
  const started = new Map<string, { readonly result: Promise<SuiteResult>; readonly output: (string | Buffer)[] }>();
  const results: SuiteResult[] = [];
  for (const { name, help, args, run } of suites) {
    for (const other of suites.filter(({ beside }) => beside === name)) {
      const output: (string | Buffer)[] = [];
      const result = other.run(root, other.args, (text) => void output.push(text));
      // Errors are thrown later, in suite order.
      result.catch(() => undefined);
      started.set(other.name, { result, output });
    }
    show(`\n== ${name}: ${help}\n`);
    const early = started.get(name);
    const result = await (early?.result ?? run(root, args));
    for (const text of early?.output ?? []) show(text);
    results.push(result);
  }
  return results;
}

async function runChecks(root: string): Promise<SuiteResult> {
  const start = performance.now();
  const failures: string[] = [];
  for (const { name, command } of CHECKS) {
    const { code } = await runVisibly(command, root);
    process.stdout.write(`${code === 0 ? "ok" : "not ok"} ${name}\n`);
    if (code !== 0) failures.push(name);
  }
  const failed = failures.length;
  return {
    ...{ suite: "check", passed: CHECKS.length - failed, failed, skipped: 0 },
    ...{ seconds: secondsSince(start), failures },
  };
}

/** `chaos [--rounds N]`; by default one round of each fault. */
function chaosSuite(): Suite {
  const suite = vitestSuite("chaos", "machines as containers, killed, paused, restarted and cut off (--rounds N)");
  return {
    ...suite,
    run(root, extra) {
      const at = extra.indexOf("--rounds");
      if (at < 0) return suite.run(root, extra);
      const rounds = extra[at + 1] ?? "";
      if (!/^[1-9]\d*$/.test(rounds))
        throw new TriremeError("BadRequest", `--rounds must be a number, got "${rounds}"`);
      process.env.TRIREME_CHAOS_ROUNDS = rounds;
      return suite.run(root, extra.toSpliced(at, 2));
    },
  };
}

function vitestSuite(name: string, help: string, options: readonly string[] = []): Suite {
  return {
    name,
    help,
    async run(root, extra) {
      const start = performance.now();
      const folder = join(root, ".build", "reports");
      mkdirSync(folder, { recursive: true });
      const report = join(folder, `${name}.json`);
      rmSync(report, { force: true });
      // A suite may span several vitest projects, named `<suite>-*`.
      const vitest = [...bin("vitest/vitest.mjs"), "run", "--project", name, "--project", `${name}-*`];
      const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`];
      await runVisibly([...vitest, ...options, ...reporters, ...extra], root);
      const read = existsSync(report) ? (JSON.parse(readFileSync(report, "utf8")) as VitestReport) : undefined;
      return countReport(name, read, secondsSince(start));
    },
  };
}

/** Runs a program that prints `ok NAME` and `not ok NAME` for each test. */
async function runScript(
  name: string,
  command: readonly string[],
  root: string,
  extra: readonly string[],
  show: Show = onTerminal,
): Promise<SuiteResult> {
  const start = performance.now();
  const { code, output } = await runVisibly([...command, ...extra], root, show);
  return countLines(name, output, code, secondsSince(start));
}

/** Starts the downloads that these suites need. Failures are ignored, since the suites repeat the download. */
export function startDownloads(root: string, suites: readonly Selected[]): void {
  for (const command of suites.flatMap((suite) => downloadsOf(root, suite))) {
    const child = spawn("nice", command, { cwd: root, stdio: "ignore" });
    child.on("error", () => undefined);
    child.unref();
  }
}

function downloadsOf(root: string, { name, args }: Selected): (readonly string[])[] {
  if (name === "fresh") return [["bash", "test/fresh/bare-root.sh"]];
  if (name === "machines") return [["bash", "test/machines/debian-root.sh"]];
  if (name === "chaos") return [[process.execPath, "deploy/images/build-hosts.ts"]];
  return name === "e2e" && args.length === 0 ? [builderOf(join(root, "deploy/examples/blog"))] : [];
}

/** Runs a command, prints its output as it arrives, and returns its stdout. */
function runVisibly(
  command: readonly string[],
  cwd: string,
  show: Show = onTerminal,
): Promise<{ code: number; output: string }> {
  const [program = "", ...argv] = command;
  return new Promise((resolve, reject) => {
    const child = spawn(program, argv, { cwd, stdio: ["ignore", "pipe", show === onTerminal ? "inherit" : "pipe"] });
    let output = "";
    child.stdout!.on("data", (data: Buffer) => {
      show(data);
      output += data.toString();
    });
    child.stderr?.on("data", show);
    child.on("error", reject);
    child.on("close", (code) => resolve({ code: code ?? 1, output }));
  });
}

function secondsSince(start: number): number {
  return (performance.now() - start) / 1000;
}
