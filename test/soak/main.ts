/**
 * `tri test soak [--minutes N] [--seed N]`. Goal: a cluster under steady use loses no write and leaks nothing. Method:
 * one write per second, one rollout per minute and one random fault every two minutes. The first third of the run is
 * warm-up; the medians of the second and the last third are compared.
 */
import { parseArgs } from "node:util";
import { type Prng, createPrng, sleep } from "@trireme/base";
import { median } from "../bench/report/figures.ts";
import { allKept, expectAtMost, note } from "../bounds/report.ts";
import { type ClusterStatus, HELLO, kubectl, settledStatus, triOk } from "../e2e/cluster.ts";
import { fetchText } from "../e2e/http.ts";
import { eventually } from "../e2e/process.ts";
import { HISTORY_LIMITS, MEASURED_HOSTS, type Usage, readUsage } from "./usage.ts";
import { Writer } from "./writer.ts";

const MINUTE_MS = 60_000;
/** Long enough for elections and for the eviction of a node's pods. */
const FAULT_MS = 15_000;
const MIN_MINUTES = 3;
/** `tri host` commands that cause and end a fault. */
const FAULTS = [
  ["freeze", "thaw"],
  ["cut", "heal"],
  ["kill", "start"],
] as const;

async function injectFault({ servers, nodes }: ClusterStatus, prng: Prng): Promise<string> {
  const [begin, end] = FAULTS[prng.int(0, FAULTS.length - 1)]!;
  // A restart would hide a leak, so the measured hosts are never killed.
  const hosts = [...servers, ...nodes].filter(({ name }) => begin !== "kill" || !MEASURED_HOSTS.includes(name));
  const { name } = hosts[prng.int(0, hosts.length - 1)]!;
  await triOk("host", begin, name);
  await sleep(FAULT_MS);
  await triOk("host", end, name);
  return `${begin} ${name}`;
}

function expectFlat(readings: readonly (readonly Usage[])[]): void {
  const third = Math.floor(readings.length / 3);
  for (const [index, { name, unit, limit }] of readings[0]!.entries()) {
    const values = readings.map((reading) => reading[index]!.value);
    expectAtMost(name, median(values.slice(-third)), limit(median(values.slice(-2 * third, -third))), unit);
  }
}

async function soak(minutes: number, prng: Prng): Promise<void> {
  await triOk("up", "-f", HELLO);
  const settings = JSON.stringify({ data: HISTORY_LIMITS });
  await kubectl("patch", "configmap", "trireme-settings", "-n", "kube-system", "--type", "merge", "-p", settings);
  const cluster = await settledStatus();
  await using writer = await Writer.start();
  const readings: Usage[][] = [];
  for (let minute = 1; minute <= minutes; minute++) {
    const elapsed = sleep(MINUTE_MS);
    await kubectl("rollout", "restart", "deployment/hello");
    const fault = minute % 2 === 0 ? await injectFault(cluster, prng) : "no fault";
    await elapsed;
    await kubectl("rollout", "status", "deployment/hello");
    // Not through 127.0.0.1, where another cluster may hold the port.
    for (const { address } of cluster.nodes)
      await eventually("hello responds", () => fetchText(`http://${address}:30080/`));
    readings.push(await readUsage(cluster));
    note(`minute ${minute}: ${fault}, ${writer.acknowledged} writes acknowledged, ${writer.failed} failed`);
  }
  expectAtMost("lost writes", await writer.countLost(), 0, "");
  expectAtMost("failed writes", writer.failed, Math.floor(writer.acknowledged / 10), "");
  expectFlat(readings);
}

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "60" }, seed: { type: "string", default: "1" } },
});
if (!(Number(values.minutes) >= MIN_MINUTES)) throw new Error(`--minutes must be at least ${MIN_MINUTES}`);
await triOk("down", "--purge");
try {
  await soak(Number(values.minutes), createPrng(Number(values.seed)));
} finally {
  await triOk("down", "--purge");
}
process.exit(allKept() ? 0 : 1);
