/**
 * `tri test conformance PATH [--focus REGEX] [--skip REGEX] [--jobs N] [--images FILE]`. Runs Kubernetes' `e2e.test`
 * against a new local cluster, and prints one line per test. See README.md.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { ROOT, kubeconfig, kubectlPath, triOk } from "../e2e/cluster.ts";
import { type GinkgoReport, resultLines } from "./report.ts";

const REPORTS = join(ROOT, ".build/reports");
const REPORT = "conformance.json";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    focus: { type: "string", default: String.raw`\[Conformance\]` },
    skip: { type: "string" },
    jobs: { type: "string", default: "4" },
    images: { type: "string" },
  },
});

/** Runs Ginkgo, which starts the tests that are marked as serial after all others. Returns its exit code. */
async function runGinkgo(ginkgo: string, suite: string): Promise<number> {
  const selection = [`--focus=${values.focus}`, ...(values.skip === undefined ? [] : [`--skip=${values.skip}`])];
  const output = ["--no-color", "--silence-skips", `--output-dir=${REPORTS}`, `--json-report=${REPORT}`];
  const cluster = [`--kubeconfig=${await kubeconfig()}`, `--kubectl-path=${await kubectlPath()}`];
  const args = [`--procs=${values.jobs}`, "--timeout=6h", ...selection, ...output, suite, "--", ...cluster];
  // Only the result lines go to stdout, where they are counted.
  const [code] = await once(spawn(ginkgo, args, { stdio: ["ignore", 2, 2] }), "close");
  return (code as number | null) ?? 1;
}

async function main(): Promise<number> {
  const suite = resolve(positionals[0] ?? "e2e.test");
  const ginkgo = join(dirname(suite), "ginkgo");
  const missing = [suite, ginkgo, values.images].find((path) => path !== undefined && !existsSync(path));
  if (missing !== undefined) {
    process.stdout.write(`not ok ${missing} does not exist; test/conformance/README.md lists the required files\n`);
    return 1;
  }
  const report = join(REPORTS, REPORT);
  mkdirSync(REPORTS, { recursive: true });
  rmSync(report, { force: true });
  await triOk("down", "--purge");
  try {
    await triOk("up");
    if (values.images !== undefined) await triOk("image", "load", resolve(values.images));
    const code = await runGinkgo(ginkgo, suite);
    if (existsSync(report)) process.stdout.write(resultLines(JSON.parse(readFileSync(report, "utf8")) as GinkgoReport));
    return code;
  } finally {
    await triOk("down", "--purge");
  }
}

process.exitCode = await main();
