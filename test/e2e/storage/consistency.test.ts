/**
 * Goal: every backup of a busy database is consistent, and fails no request. Method: each backup is restored with plain
 * restic, and a second server checks an invariant on it.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  dropKeptImages,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { eventually, must, run } from "../process.ts";
import { IS_EXHAUSTIVE } from "../schedule.ts";
import { DATABASES, type Database, DATABASE_UID, onMachine, startDatabase } from "./databases.ts";

const NS = "consistency";
const ROUNDS = IS_EXHAUSTIVE ? 20 : 3;
const env = { RESTIC_PASSWORD: "consistency" };
const work = mkdtempSync(join(tmpdir(), "trireme-consistency-"));
const repository = join(work, "repository");

beforeAll(async () => {
  chmodSync(work, 0o755);
  mkdirSync(repository);
  await ensureCluster();
  await untilLeftoverClaimsAreGone();
  await dropKeptImages();
  await freshNamespace(NS);
  const { code, stderr } = await tri(["backup", "enable", repository, "--schedule", "none"], { env });
  expect(code, stderr).toBe(0);
});

afterAll(async () => {
  await triOk("backup", "disable");
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  await leaveNamespace(NS);
  rmSync(work, { recursive: true });
});

/** Returns the number of transactions in a snapshot, or the reason why it is unusable. */
async function inspect(name: string, { serve, ping, check }: Database, id: string): Promise<number | string> {
  const target = join(work, id);
  await must("install", ["-d", "-o", String(DATABASE_UID), target]);
  await must(
    "restic",
    ["-r", join(repository, "volumes", NS, name), "--no-cache", "--no-lock", "restore", id, "--target", target],
    { env },
  );
  const data = join(target, readdirSync(target)[0]!);
  const server = spawn(...onMachine(`exec 2>&1; ${serve}`, data, target));
  const closed = once(server, "close");
  let log = "";
  server.stdout.on("data", (text: Buffer) => (log = (log + text.toString()).slice(-500)));
  try {
    await eventually(
      `${name} starts or exits`,
      async () => server.exitCode ?? server.signalCode ?? must(...onMachine(ping, data, target)),
    );
    const { code, stdout, stderr } = await run(...onMachine(check, data, target));
    return code === 0 && /^\d+\n$/.test(stdout) ? Number(stdout) : `${id} is inconsistent: ${stdout}${stderr}${log}`;
  } finally {
    server.kill();
    await closed;
    rmSync(target, { recursive: true });
  }
}

it.each(Object.entries(DATABASES))(
  "all backups of a busy %s restore consistently",
  async (name, database) => {
    const { stop } = await startDatabase(NS, name, database, join(work, name));
    const ids: string[] = [];
    try {
      while (ids.length < ROUNDS) {
        const output = await triOk("volume", "backup", name, "-n", NS);
        ids.push(new RegExp(`volume ${name}: snapshot (\\w+)`).exec(output)![1]!);
      }
    } finally {
      await stop();
      await kubectl("delete", "pod", name, "-n", NS);
    }
    const counts: (number | string)[] = [];
    for (const id of ids) counts.push(await inspect(name, database, id));
    expect(counts.filter((count) => typeof count === "string")).toEqual([]);
    // A stale copy would be consistent too.
    expect(
      counts.every((count, i) => count > (counts[i - 1] ?? 0)),
      counts.join(),
    ).toBe(true);
  },
  900_000,
);
