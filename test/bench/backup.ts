/**
 * `tri bench backup [SHARE]`: the pause, the time and the agent's peak memory for backups of a busy PostgreSQL of 2 GB
 * and of 200,000 small files, on ext4 and XFS in loop devices. The baseline is plain restic on the live folder, which
 * is not consistent. SHARE scales the data, such as 0.05.
 */
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLUSTER, ROOT, kubectl, status } from "../e2e/cluster.ts";
import { type Finished, must, run } from "../e2e/process.ts";
import { DATABASES, startDatabase } from "../e2e/storage/databases.ts";
import { ROUNDS, median, printFigure } from "./report/figures.ts";

const SHARE = Number(process.argv[2] ?? 1);
const OPTIONS = { timeoutMs: 1800_000, env: { RESTIC_PASSWORD: "bench" } };
const WORKLOADS = {
  // A unit of pgbench's scale has 15.7 MB.
  database: { ...DATABASES.postgres, fill: `pgbench -qi -s ${Math.ceil(128 * SHARE)}` },
  files: {
    serve: `cd $DATA; touch $RUN/started
      for i in {1..${Math.ceil(200 * SHARE)}}; do mkdir $i; head -c 1000K /dev/urandom | split -b 1K - $i/; done
      touch $RUN/filled; while sleep 0.1; do date >1/$RANDOM; done`,
    ping: "test -e $RUN/started",
    fill: "until [ -e $RUN/filled ]; do sleep 1; done",
    write: "sleep 1",
  },
};

const tri = (...args: string[]): Promise<string> => must(join(ROOT, "tri"), [...args, "--cluster", CLUSTER], OPTIONS);

async function timed<T>(command: Promise<T>): Promise<[seconds: number, output: T]> {
  const began = performance.now();
  const output = await command;
  return [(performance.now() - began) / 1000, output];
}

async function measure(label: string, claim: string, data: string, plain: string): Promise<void> {
  const print = (figure: string, unit: string, value: number, baseline?: number): void =>
    printFigure({ bench: "backup", figure: `${label}: ${figure}`, unit, value, baseline });
  const restic = (...args: string[]): Promise<Finished> =>
    run("restic", ["-r", plain, "--cache-dir", `${plain}-cache`, ...args], OPTIONS);
  const agent = `/proc/${(await status()).nodes[0]!.pids.agent}`;
  const peakMib = (): number => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`${agent}/status`, "utf8"))![1]) / 1024;
  // Resets the peak to the current size.
  writeFileSync(`${agent}/clear_refs`, "5");
  const before = peakMib();
  await restic("init");
  for (const [which, count] of Object.entries({ first: 1, later: ROUNDS })) {
    const rounds: { pause: number; seconds: number; baseline: number }[] = [];
    while (rounds.length < count) {
      const [seconds, output] = await timed(tri("volume", "backup", claim, "-n", "default"));
      const [baseline, { code, stderr }] = await timed(restic("backup", data));
      // restic exits with 3 if a file has vanished.
      if (code !== 0 && code !== 3) throw new Error(stderr);
      rounds.push({ pause: Number(/pause of (\d+) ms/.exec(output)![1]), seconds, baseline });
    }
    const of = (key: keyof (typeof rounds)[0]): number => median(rounds.map((round) => round[key]));
    print(`pause of ${which} backup`, "ms", of("pause"));
    print(`time of ${which} backup`, "s", of("seconds"), of("baseline"));
  }
  print("agent's peak memory, against that before", "MiB", peakMib(), before);
}

await tri("down", "--purge");
for (const type of ["ext4", "xfs"]) {
  const work = mkdtempSync(join(tmpdir(), "trireme-bench-backup-"));
  chmodSync(work, 0o755);
  try {
    await tri("up", "--servers", "1", "--nodes", "1");
    const host = `/var/lib/trireme/${CLUSTER}/hosts/node1`;
    const script = `truncate -s 32G image; mkfs.${type} -q ${type === "ext4" ? "-N 4000000" : ""} image; mkdir disk; mount -o loop image disk
      for dir in local-path staging; do mkdir -p disk/$dir ${host}/$dir; mount --bind disk/$dir ${host}/$dir; done; umount disk`;
    await must("sh", ["-ec", script], { cwd: work });
    mkdirSync(join(work, "repository"));
    await tri("backup", "enable", join(work, "repository"), "--schedule", "none");
    for (const [name, workload] of Object.entries(WORKLOADS)) {
      const { data, stop } = await startDatabase("default", name, workload, join(work, name));
      await measure(`${name} on ${type}`, name, data, join(work, `${name}-plain`)).finally(stop);
      await kubectl("delete", "pod", name);
    }
  } finally {
    await tri("down", "--purge");
    rmSync(work, { recursive: true });
  }
}
