/**
 * `tri bench scale [NODES] [PODS_PER_NODE] [SECONDS]`: three servers with hollow nodes (default: 200, with 5 pods each), before
 * and after the loss of a server. Fails if a node was ever not Ready, or if a pod was evicted. The baseline of CPU and
 * memory is the same cluster without nodes. Each is measured for SECONDS (default: 10).
 */
import { setup as raiseCpuWeight } from "../cpu-share.ts";
import { printFigure } from "./report/figures.ts";
import { runScenario } from "./scale/scenario.ts";

const [nodes = 200, podsPerNode = 5, seconds = 10] = process.argv.slice(2).map(Number);

function report(figure: string, unit: string, value: number, baseline?: number): void {
  printFigure({ bench: "scale", figure, unit, value, baseline });
}

process.once("exit", raiseCpuWeight());
const { notReady, evicted } = await runScenario({ nodes, podsPerNode, idleMs: 1000 * seconds, report });
report("nodes that were ever not Ready", `of ${nodes}`, notReady.length);
report("pods evicted", `of ${nodes * podsPerNode}`, evicted.length);
if (notReady.length + evicted.length > 0) process.exitCode = 1;
