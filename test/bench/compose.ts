/**
 * `tri bench compose [deploys] [containerd] [crashes] [idle] [reboots] [save]`: what the user of one machine waits for,
 * under Trireme, Docker Compose and Swarm. All parts run by default, and take about 25 minutes. Each figure is the
 * median of three rounds, with Compose as the baseline. docs/reference/internals/measurements.md has the method.
 *
 * `save` also writes the lines to docs/data, from which `UPDATE=1 ./tri test tidy` draws the plot of the README.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { containerdStore } from "../containers/containerd-store.ts";
import { ROOT } from "../runner/files.ts";
import { writeImages } from "./compose/application.ts";
import type { Lab, Machine } from "./compose/machines.ts";
import { type Run, containerd, crashes, deploys, idle, reboots } from "./compose/parts.ts";
import { ROUNDS, formatFigure, median } from "./report/figures.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-compose";
const { startMachines } = await import("./compose/machines.ts");

const PARTS = { deploys, containerd, crashes, idle, reboots };

interface Sample {
  readonly machine: Machine;
  readonly figure: string;
  readonly value: number;
  readonly unit: string;
}

async function measure(part: (run: Run) => Promise<void>, files: Pick<Lab, "folder" | "images">): Promise<Sample[]> {
  const samples: Sample[] = [];
  const record: Run["record"] = (machine, figure, value, unit = "s") => {
    console.error(`  ${machine.system}: ${figure}: ${value.toFixed(2)} ${unit}`);
    samples.push({ machine, figure, value, unit });
  };
  const store = part === containerd ? await containerdStore() : undefined;
  // A first build needs a cluster that has never had its layers. The other parts repeat their rounds themselves.
  for (let round = 0; round < (part === deploys || part === containerd ? ROUNDS : 1); round++) {
    await using cleanup = new AsyncDisposableStack();
    const machines = await startMachines({ ...files, hasDisks: part === idle, store, cleanup });
    await part({ machines, folder: files.folder, record });
  }
  return samples;
}

function lineOf(samples: readonly Sample[]): string {
  const { figure, unit } = samples[0]!;
  const bySystem = Map.groupBy(samples, ({ machine }) => machine.system);
  const medians = new Map([...bySystem].map(([system, own]) => [system, median(own.map(({ value }) => value))]));
  const details = { swarm: medians.get("Swarm"), docker: bySystem.get("Compose")![0]!.machine.version };
  const value = medians.get("Trireme")!;
  return formatFigure({ bench: "compose", figure, unit, value, baseline: medians.get("Compose"), details });
}

const names = process.argv.slice(2).filter((word) => word !== "save");
const unknown = names.find((name) => !(name in PARTS));
if (unknown !== undefined) throw new Error(`no part "${unknown}"; parts: ${Object.keys(PARTS).join(", ")}`);
using cleanup = new DisposableStack();
const folder = cleanup.adopt(mkdtempSync("/var/tmp/trireme-bench-"), (path) => rmSync(path, { recursive: true }));
const images = await writeImages(folder);
for (const [name, part] of Object.entries(PARTS)) {
  if (names.length > 0 && !names.includes(name)) continue;
  const byFigure = Map.groupBy(await measure(part, { folder, images }), ({ figure }) => figure);
  const lines = [...byFigure.values()].map(lineOf).join("\n");
  console.log(lines);
  if (process.argv.includes("save")) writeFileSync(join(ROOT, `docs/data/compose-${name}.jsonl`), `${lines}\n`);
}
