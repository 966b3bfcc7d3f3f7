import { TriremeError } from "@trireme/base";
import { SUITES, type Selected, suiteOf } from "./suites.ts";

/** The suites of a tier in their order, each with its arguments. */
type Tier = Readonly<Record<string, readonly string[]>>;

/** The simulations' fixed seeds. The control plane's has one worker, since each spends seconds on compiling. */
const SIMULATIONS: Tier = { sim: ["--ci"], "sim-control": ["--ci", "--jobs=1"] };

/**
 * `tri test`, which CI runs: every test that needs no real process, and the main paths of a real cluster. It takes
 * about 16 minutes on two cores, so a new file of `integration`, `e2e` or `machines` belongs to the full tier only.
 */
export const SHORT: Tier = {
  check: [],
  unit: [],
  tidy: [],
  integration: ["control-plane", "proxy", "store-etcdctl"].map((name) => `test/integration/${name}.test.ts`),
  e2e: [
    "clients/grpc",
    "clients/kubectl",
    "control-plane/raft",
    "local-cluster/purge",
    "local-cluster/up",
    "observability/prometheus",
  ].map((name) => `test/e2e/${name}.test.ts`),
  chaos: [],
  ...SIMULATIONS,
  // As many seeds as fit into the time of CI. The full tier runs all.
  sim: ["--ci", "--seeds=100"],
};

/** `tri test full`: every test but `soak`, which runs for an hour, and `conformance`, which needs Kubernetes' programs. */
export const FULL: Tier = {
  check: [],
  unit: [],
  tidy: [],
  bounds: [],
  integration: [],
  fresh: [],
  e2e: [],
  chaos: [],
  machines: [],
  faults: ["--ci"],
  ...SIMULATIONS,
};

export const HELP = `Usage: tri test [suite] [args...]

Runs the tests of CI (about 16 minutes), all tests ("full"), or one suite. Arguments go to the suite, such as a file name.

Suites:
${SUITES.map(({ name, help }) => `  ${name.padEnd(12)} ${help}\n`).join("")}`;

/** Returns the suites that `tri test [NAME] [ARGS...]` runs. Throws NotFound for an unknown name. */
export function selectSuites(name: string | undefined, args: readonly string[]): Selected[] {
  if (name === "full" && args.length > 0) {
    throw new TriremeError("BadRequest", `"full" takes no arguments; name a suite before "${args.join(" ")}"`);
  }
  const tier = name === undefined ? SHORT : name === "full" ? FULL : { [name]: args };
  return Object.entries(tier).map(([suite, own]) => ({ ...suiteOf(suite), args: own }));
}
