/** `tri test [SUITE] [ARGS...]`. Exits with 1 if a test fails, and with 2 for an unknown suite. */
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import { summary } from "./results.ts";
import { type Selected, runSuites, startDownloads } from "./suites.ts";
import { HELP, selectSuites } from "./tiers.ts";

const ROOT = join(import.meta.dirname, "../..");

function selectOrExit([name, ...args]: readonly string[]): Selected[] {
  if ([name, ...args].some((word) => word === "--help" || word === "-h")) {
    process.stdout.write(HELP);
    process.exit(0);
  }
  try {
    return selectSuites(name, args);
  } catch (thrown) {
    console.error(`error: ${errorFrom(thrown).message}`);
    process.exit(2);
  }
}

const selected = selectOrExit(process.argv.slice(2));
if (selected.length > 1) startDownloads(ROOT, selected);
const results = await runSuites(ROOT, selected);
process.stdout.write(`\n${summary(results)}`);
if (results.some(({ failed }) => failed > 0)) process.exitCode = 1;
