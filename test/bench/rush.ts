/**
 * `tri bench rush [ROUNDS] [SECONDSs] [save]`: the load on a site steps from 7 to 70 requests per second, for SECONDS
 * (default: 60s). A compose service and a manifest with Kubernetes' autoscaler rules take turns on one cluster. Three
 * rounds, the default, take about 11 minutes. docs/reference/internals/measurements.md has the method.
 *
 * It prints a line for each turn, and the medians with those of the manifest as the baseline. `save` also writes the
 * lines to docs/data, from which `UPDATE=1 ./tri test tidy` draws the plot of the README.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { eventually, expectThat } from "../e2e/process.ts";
import { ROOT } from "../runner/files.ts";
import { ROUNDS, formatFigure, median } from "./report/figures.ts";
import { ENOUGH, QUIET_RATE, type Round, SYSTEMS, type Size, ratesOf, roundOf } from "./rush/round.ts";
import { MIN_REPLICAS, composeFile, imageArchive, manifests } from "./rush/sites.ts";
import { isServed, visit } from "./rush/visitors.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-rush";
const { applyText, cachedStatus, freshNamespace, getJson, kubectl, triOk } = await import("../e2e/cluster.ts");

const POLL_MS = 250;
/** Quiet load that is not recorded. With the recorded part, it fills the 30 s over which requests are averaged. */
const WARM_UP_SECONDS = 20;

const words = process.argv.slice(2);
const rounds = words.find((word) => /^[1-9]\d*$/.test(word));
const length = words.find((word) => /^[1-9]\d*s$/.test(word));
const unknown = words.find((word) => ![rounds, length, "save"].includes(word));
expectThat(unknown === undefined, `unknown argument "${unknown}": see test/bench/rush.ts`);

async function readyReplicas(namespace: string): Promise<number> {
  return (await getJson("deployment", "web", "-n", namespace)).status?.readyReplicas ?? 0;
}

/** Records the ready replicas for this many seconds. */
async function sizesOf(namespace: string, seconds: number): Promise<Size[]> {
  const began = performance.now();
  const sizes: Size[] = [];
  while (performance.now() - began < 1000 * seconds) {
    const ready = await readyReplicas(namespace);
    sizes.push({ at: (performance.now() - began) / 1000, ready });
    await sleep(POLL_MS);
  }
  return sizes;
}

/** Each turn has its own namespace, so that it inherits no replicas and no counts. */
async function takeTurn(system: Round["system"], name: string, folder: string): Promise<Round> {
  const site = { address: (await cachedStatus()).nodes[0]!.address, host: `${name}.example` };
  if (system === "Trireme") {
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify(composeFile(name, site.host)));
    await triOk("apply", "-f", join(folder, "compose.yaml"));
  } else {
    await freshNamespace(name);
    await applyText(JSON.stringify(manifests(name, site.host)));
  }
  await eventually("the site serves", async () => {
    expectThat((await readyReplicas(name)) === MIN_REPLICAS && (await isServed(site)), "its replicas are starting");
  });
  await visit(site, Array<number>(WARM_UP_SECONDS).fill(QUIET_RATE));
  const rates = ratesOf(Number.parseInt(length ?? "60s", 10));
  const [visits, sizes] = await Promise.all([visit(site, rates), sizesOf(name, rates.length)]);
  await kubectl("delete", "namespace", name);
  return roundOf(system, visits, sizes);
}

const lines: string[] = [];
function print(line: string): void {
  console.log(line);
  lines.push(line);
}

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(mkdtempSync("/var/tmp/trireme-bench-"), (path) => rmSync(path, { recursive: true }));
cleanup.defer(async () => void (await triOk("down", "--purge")));
await triOk("up", "--small");
writeFileSync(join(folder, "image.tar"), await imageArchive());
await triOk("image", "load", join(folder, "image.tar"));

const turns: Round[] = [];
for (let round = 0; round < Number(rounds ?? ROUNDS); round++) {
  for (const system of SYSTEMS) {
    turns.push(await takeTurn(system, `rush-${turns.length}`, folder));
    print(JSON.stringify({ bench: "rush", load: loadavg()[0], ...turns.at(-1) }));
  }
}
for (const [key, figure, unit] of [
  ["secondsToEnough", `${ENOUGH} ready replicas`, "s"],
  ["failedPercent", "failed requests", "%"],
] as const) {
  const [value, baseline] = SYSTEMS.map((system) =>
    median(turns.filter((turn) => turn.system === system).map((turn) => turn[key])),
  );
  print(formatFigure({ bench: "rush", figure, unit, value: value!, baseline }));
}
if (words.includes("save")) writeFileSync(join(ROOT, "docs/data/rush.jsonl"), `${lines.join("\n")}\n`);
