import { Metadata } from "@grpc/grpc-js";
import { execFileSync } from "node:child_process";
import { createWriteStream, statSync, rmSync } from "node:fs";
import { join } from "node:path";
import { once } from "node:events";
import { must } from "../../guarantees/violation.ts";
import type { Cluster } from "../cluster.ts";
import { type Member, BUNDLES } from "../member.ts";
import { NEXT_VERSION, copyAsNextVersion } from "../../next-build.ts";
import { olderRelease } from "../older-release.ts";
import type { Environment, Scenario, StandaloneScenario } from "../scenario.ts";
import { type Result, Trial } from "../trial.ts";
import { until } from "../waiting.ts";
import { watchRequest } from "../watchers.ts";

/** Performs a rolling restart onto the given bundles. Returns the members' command lines. */
async function roll(trial: Trial, bundles: string): Promise<string[]> {
  const { cluster } = trial;
  const commands: string[] = [];
  for (const member of cluster.members) {
    await member.stop();
    await trial.writes(10);
    member.start({ bundles });
    await until(`${member.name} to be ready`, () =>
      member.connection.range("nothing", { timeoutMs: 1000 }).then(() => true),
    );
    await cluster.leader();
    await trial.writes(10);
    commands.push(execFileSync("ps", ["-o", "args=", "-p", String(member.pid)], { encoding: "utf8" }));
  }
  return commands;
}

async function rollDownAndUp(trial: Trial): Promise<void> {
  const older = olderRelease();
  const next = join(BUNDLES, "next");
  rmSync(next, { recursive: true, force: true });
  copyAsNextVersion(next);
  const then = await roll(trial, older.bundles);
  const now = await roll(trial, `${next}/.build`);
  trial.proved(
    then.every((command) => command.includes(`${older.bundles}/state-store.mjs`)) &&
      now.every((command) => command.includes(`${next}/.build/state-store.mjs`)),
    `three members to ${older.name} and then to ${NEXT_VERSION}, one at a time, under load`,
  );
  trial.healed();
}

async function backup(member: Member, file: string): Promise<void> {
  const stream = member.connection.maintenance.snapshot({}, new Metadata(), { deadline: Date.now() + 20_000 });
  const out = createWriteStream(file);
  stream.on("data", ({ blob }: { blob: Buffer }) => void out.write(blob));
  await once(stream, "end");
  out.end();
  await once(out, "close");
}

/**
 * Restores an old backup after clients have observed higher revisions: they must be notified, and no revision may be
 * reused.
 */
async function restoreOld(environment: Environment, prefix: string): Promise<Result> {
  const cluster = await environment.startCluster(3);
  const dir = environment.folder("backup");
  const file = join(dir, "backup");
  const [first] = cluster.members;
  const key = `${prefix}existing`;
  await first!.connection.put(key, "old");
  await backup(first!, file);
  await first!.connection.put(key, "newer");
  const lost = await first!.connection.put(`${prefix}lost`, "not in the backup");
  const lastRevision = Number(lost.header?.revision);
  for (const member of cluster.members) await member.kill();

  await restoreInto(cluster, first!, file);
  for (const member of cluster.others(first!)) await cluster.join(member);
  const trial = await Trial.start(cluster, `${prefix}after/`);
  const { connection } = first!;
  const response = await connection.range(key);
  const revision = Number(response.header?.revision);
  trial.proved(
    statSync(file).size > 0 && response.kvs[0]?.value.toString() === "old",
    `restored a backup from before revision ${lastRevision}; the store is at ${revision}`,
  );
  trial.expect(revision > lastRevision, `W5: revision ${revision} is reused`);
  const result = await connection.range(key, { revision: lastRevision }).then(
    () => "ok",
    (error: Error) => error.message,
  );
  trial.expect(/compacted/.test(result), `a read at a lost revision returned "${result}"`);
  const stream = connection.watch.watch();
  stream.on("error", () => undefined);
  let compacted: number | undefined;
  stream.on("data", (response: { canceled: boolean; compactRevision: bigint }) => {
    if (response.canceled) compacted = Number(response.compactRevision);
  });
  stream.write(watchRequest(prefix, lastRevision + 1));
  await until("the watch to be cancelled", () => compacted !== undefined);
  stream.cancel();
  trial.expect(
    compacted! > lastRevision,
    `a watch from a lost revision was cancelled with compact revision ${compacted}`,
  );
  const gone = await connection.range(`${prefix}lost`);
  trial.expect(gone.kvs.length === 0, "a key that is not in the backup exists");
  trial.note(`a read at revision ${lastRevision}: "${result}"; a watch after it: compacted at ${compacted}`);
  trial.healed();
  await trial.writes(40);
  return trial.finish();
}

/** Restores the backup on the first member, which starts as a cluster of one. */
async function restoreInto(cluster: Cluster, first: Member, file: string): Promise<void> {
  for (const member of cluster.members) member.wipe();
  first.initialCluster = { state: "new", others: [] };
  const token = "restored";
  first.start({ token, flags: [`--restore-from=${file}`] });
  const { code } = await first.ended();
  must(code === 0, `the restore exited with ${code}`);
  first.start({ token });
  await cluster.leader([first]);
}

export const OPERATIONS: readonly (Scenario | StandaloneScenario)[] = [
  { id: "F25", title: "rolling downgrade and upgrade under load", holds: "S8", members: 3, run: rollDownAndUp },
  { id: "F26", title: "an old backup is restored", holds: "explicit resync", members: undefined, run: restoreOld },
];
