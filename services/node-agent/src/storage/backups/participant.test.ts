import type { ProjectBackup } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { BACKUP_TIMEOUT_MS } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { Participant } from "./participant.ts";

const backupOf = (revision: number, status: object = {}, uid = "u") =>
  ({
    metadata: { name: "b", uid, resourceVersion: String(revision) },
    status: {
      phase: "Running",
      nodes: [{ name: "n0" }, { name: "n1" }],
      volumes: [{ name: "db", node: "n1" }],
      ...status,
    },
  }) as ProjectBackup;

/** Returns the node n1. Its writes fail with `errors`, in order, and a read returns revision 3. */
function join(...errors: Error[]) {
  const clock = new ManualClock();
  const written: ProjectBackup[] = [];
  const updateStatus = async (backup: ProjectBackup): Promise<ProjectBackup> => {
    written.push(backup);
    if (errors.length > 0) throw errors.shift()!;
    return backup;
  };
  const client = { resource: () => ({ updateStatus, get: async () => backupOf(3) }) } as never;
  return {
    clock,
    written,
    participant: new Participant({ client, clock, node: "n1", log: silentLogger }, backupOf(2)),
  };
}

it.each([
  ["has ended", backupOf(3, { phase: "Failed" }), true],
  ["has been created again", backupOf(3, {}, "next"), true],
  ["continues", backupOf(3), false],
  ["is stale", backupOf(2, { phase: "Pending" }), false],
])("leaves only a backup that is over, at the latest at its timeout: it %s", (_, backup, leaves) => {
  const { clock, participant } = join();
  participant.observe(backup);
  expect(participant.signal.aborted).toBe(leaves);
  clock.advance(BACKUP_TIMEOUT_MS);
  expect(participant.signal.aborted).toBe(true);
});

it("writes its entry and outcomes into the latest status, and backs off unless the error is a conflict", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { participant, written } = join(new TriremeError("Conflict", "modified"), new Error("unreachable"));
  participant.outcomes.set("db", { name: "db", snapshot: "s" });
  const reported = participant.report({ phase: "Copied" });
  await vi.advanceTimersByTimeAsync(0);
  expect(written).toHaveLength(2);
  await Promise.all([reported, vi.runAllTimersAsync()]);
  const nodes = [{ name: "n0" }, { name: "n1", phase: "Copied" }];
  const volumes = [{ name: "db", node: "n1", snapshot: "s" }];
  expect(written).toEqual([2, 3, 3].map((revision) => backupOf(revision, { nodes, volumes })));
});

it("waits for a status until its limit", async () => {
  const { clock, participant } = join();
  const [first, second] = [1, 2].map((wanted) =>
    participant.exchange({}, ({ pause }) => pause === wanted, 1000, participant.signal),
  );
  await new Promise(setImmediate);
  participant.observe(backupOf(3, { pause: 1 }));
  expect(await first).toBe(true);
  clock.advance(1000);
  expect(await second).toBe(false);
});
