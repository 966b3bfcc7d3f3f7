/**
 * `tri bench failover-ceph [kill] [freeze] [cut] [ROUNDS]`: the blog runs under writes, with its database on Ceph's RBD
 * and its uploads on CephFS. The database's node fails ROUNDS times in each way (default 5). The figures are medians of
 * the seconds since the fault. It fails if an acknowledged write is lost, or if the old node can still write.
 */
import { loadavg } from "node:os";
import type { Fault, Times } from "./failover/round.ts";
import { median, printFigure } from "./report/figures.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-failover";
const { ROOT, tri, triOk } = await import("../e2e/cluster.ts");
const { installDrivers, startCeph } = await import("../csi/install.ts");
const { FAULTS, runRound } = await import("./failover/round.ts");
const { BlogWriter } = await import("./failover/writers.ts");

const GOALS: Partial<Times> = { "container started": 45, "article stored": 30 };

const words = process.argv.slice(2);
const rounds = Number(words.find((word) => /^[1-9]\d*$/.test(word)) ?? 5);
const chosen = words.filter((word) => word in FAULTS);

async function startBlog(): Promise<string> {
  const args = ["up", "-f", `${ROOT}/deploy/examples/blog/compose.yaml`, "--run-images-ts"];
  const { code, stdout, stderr } = await tri(args, { env: { UPLOADS_CLASS: "cephfs" }, timeoutMs: 600_000 });
  if (code !== 0) throw new Error(`tri up: exit ${code}\n${stdout}\n${stderr}`);
  return stdout.trim().split("\n").at(-1)!;
}

function print(fault: Fault, results: readonly Times[]): void {
  for (const event of Object.keys(results[0]!) as (keyof Times)[]) {
    const values = results.map((times) => times[event]);
    const details = { goal: GOALS[event], values, load: loadavg()[1] };
    printFigure({ bench: "failover-ceph", figure: `${fault}, ${event}`, unit: "s", value: median(values), details });
  }
}

async function measure(url: string): Promise<void> {
  const writer = new BlogWriter(url);
  try {
    for (const fault of (chosen.length > 0 ? chosen : Object.keys(FAULTS)) as Fault[]) {
      const results: Times[] = [];
      while (results.length < rounds) results.push(await runRound(fault, writer));
      print(fault, results);
    }
  } finally {
    await writer.stop();
  }
  await writer.verify();
  for (const unit of ["rows", "uploads"] as const)
    printFigure({ bench: "failover-ceph", figure: `${unit} verified`, unit, value: writer[unit].length });
}

try {
  await triOk("up", "--servers=1", "--nodes=3");
  await startCeph();
  const drivers = await installDrivers(["rbd", "cephfs"], "rbd");
  await startBlog()
    .then(measure)
    .finally(() => drivers.stop());
} catch (thrown) {
  const { stdout } = await tri(["events", "-n", "blog"]);
  console.error(stdout.split("\n").slice(-40).join("\n"), thrown);
  process.exitCode = 1;
} finally {
  await triOk("down", "--purge");
}
