import { HEALTHREPORTS, PROJECTBACKUPS, PROJECTRESTORES, isConditionTrue, keyOf, parseTime } from "@trireme/api";
import { sleep } from "@trireme/base";
import {
  activeReplacementOf,
  copyRecordOf,
  freshCopyOf,
  isFinishedBackup,
  isRestoredBetween,
  standbyNodesOf,
} from "@trireme/contracts";
import { CLUSTER_NAMESPACE, verdictOf } from "@trireme/health";
import { violation } from "./ledger.ts";
import { rowsIn } from "./machine/disk.ts";
import { type Rows, includes } from "./machine/rows.ts";
import { type Project, claimsOf } from "./projects.ts";
import type { World } from "./world.ts";

/** The time in which the cluster must settle after the last repair. It includes the longest backoff of a failover. */
const SETTLE_MS = 420_000;
/** A claim without a write or a read for this long is not served. */
const SERVED_MS = 3000;
/** These alerts must end once all machines are up. */
const ENDING_ALERTS = ["CopyStale", "FolderOrphaned", "VolumeConflict"];

/** Waits until the cluster has done all that it can, and reports that truly. Throws if that takes too long. */
export async function settle(world: World): Promise<void> {
  const { note, time } = world.context;
  const deadline = time.monotonic() + SETTLE_MS;
  for (let quietMs = 0; quietMs <= SERVED_MS;) {
    await sleep(1000);
    const [problem] = problems(world);
    if (problem !== undefined && time.monotonic() > deadline) throw problem;
    quietMs = problem === undefined ? quietMs + 1000 : 0;
  }
  checkDisks(world);
  if (world.lost === undefined) checkBackups(world);
  note(`SETTLED: ${verdictOf(world.servers.objects(HEALTHREPORTS)).summary}`);
}

export function isServed({ context, ledger }: World, claim: string): boolean {
  const { container, servedAt } = ledger.last.get(claim) ?? {};
  if (!container?.process.isAlive || !container.process.machine.isReachable) return false;
  return context.time.monotonic() - servedAt! < SERVED_MS;
}

function* problems(world: World): Generator<Error> {
  const { lost, servers } = world;
  for (const { claims, project, service } of world.services()) {
    const needed = [...claims, ...(service.dependsOn ? claimsOf(project, service.dependsOn) : [])];
    if (!claims.every((claim) => isServed(world, claim)) && !mayWait(world, project, needed))
      yield violation("all that fits runs", `${project.name}/${service.name} does not write`);
    for (const claim of lost === undefined ? claims : []) {
      const volume = world.volumeOf(claim)!;
      if (activeReplacementOf(volume))
        yield violation("all that fits runs", `the replacement of ${claim} does not end`);
      if (service.protection === "max_loss" && !freshCopyOf(volume))
        yield violation("all that fits runs", `${claim} gets no copy`);
    }
  }
  const open = [
    ...servers.objects(PROJECTBACKUPS).filter((backup) => !isFinishedBackup(backup)),
    ...servers.objects(PROJECTRESTORES).filter(({ status }) => !isConditionTrue(status, "Finished")),
  ];
  if (open.length > 0 && lost === undefined) yield violation("all that fits runs", `${keyOf(open[0]!)} does not end`);
  for (const project of world.projects) yield* falseReports(world, project);
  const raised = servers.objects(HEALTHREPORTS).flatMap((report) => report.alerts ?? []);
  const groundless = lost === undefined && raised.find(({ type }) => ENDING_ALERTS.includes(type));
  if (groundless) yield violation("reports are true", `an alert outlasts all faults: ${groundless.summary}`);
  const { alerts = [] } = servers.objects(HEALTHREPORTS, CLUSTER_NAMESPACE)[0] ?? {};
  const down = world.machines.filter(({ name }) =>
    alerts.some(({ id, type }) => type === "NodeLost" && id.includes(name)),
  );
  if (down.length > 1 || down[0] !== lost?.machine)
    yield violation("reports are true", `reported as down: ${down.map(({ name }) => name).join(", ") || "no machine"}`);
}

/** Whether the service with these claims depends on the machine that is down. */
function mayWait(world: World, project: Project, claims: readonly string[]): boolean {
  const lost = world.lost?.machine;
  if (lost === undefined) return false;
  const isSwitching = world.servers
    .objects(PROJECTRESTORES, project.name)
    .some(({ status }) => status?.phase === "Running" && status.step === "Switching");
  return claims.some((claim) => {
    const volume = world.volumeOf(claim)!;
    // The record of a restored cluster may name an outdated copy.
    const isCurrent = !isRestoredBetween(copyRecordOf(volume).revision ?? 0, world.servers.cluster.api.revision);
    const hasCopy = (isCurrent && freshCopyOf(volume) !== undefined) || standbyNodesOf(volume).length > 0;
    return world.homeOf(claim) === lost && (!hasCopy || isSwitching);
  });
}

function* falseReports(world: World, project: Project): Generator<Error> {
  const [report] = world.servers.objects(HEALTHREPORTS, project.name);
  const claims = project.services.flatMap((service) => claimsOf(project, service));
  const isUp = claims.every((claim) => isServed(world, claim));
  const state = report?.applications?.[0]?.state;
  const lacksStandby =
    world.lost !== undefined && claims.some((claim) => standbyNodesOf(world.volumeOf(claim)!).length > 0);
  const trueStates = isUp ? [lacksStandby ? "Degraded" : "Healthy"] : ["Down", "Degraded"];
  if (!trueStates.includes(state ?? ""))
    yield violation("reports are true", `${project.name} is reported as ${state}, and is ${trueStates.join(" or ")}`);
  for (const { claim, isBeforeRestore, machine, rows } of world.ledger.remainders) {
    if (rows.length === 0 || !claims.includes(claim) || !world.machines.includes(machine)) continue;
    if (isBeforeRestore && machine === world.lost?.machine) continue;
    // A machine that is up must report the folder itself.
    const place = machine === world.lost?.machine ? [] : ["in a folder"];
    const words = [claim.split("/")[1]!, machine.name, ...place];
    const alerts = report?.alerts?.filter(({ type }) => type === "WritesSetAside") ?? [];
    if (!alerts.some(({ reason, summary }) => words.every((word) => `${summary} ${reason}`.includes(word))))
      yield violation(
        "no row is lost unannounced",
        `no alert names the rows of ${claim} that only ${machine.name} has`,
      );
  }
}

/** The rows that a failover or a restore has left on a lost machine must stay in some file of that machine. */
function checkDisks({ ledger }: World): void {
  const remainders = ledger.remainders.map(({ claim, machine, rows }) => ({ claim, machine, row: rows.at(-1) }));
  for (const { claim, machine, row } of [...remainders, ...ledger.stranded]) {
    if (!machine.disk.root.tree().some((file) => includes(file.rows, row)))
      throw violation(
        "no row is lost unannounced",
        `${machine.name} has deleted rows of ${claim} that no other machine has`,
      );
  }
}

function checkBackups({ context: { time }, ledger, projects, repositories, servers }: World): void {
  for (const backup of servers.objects(PROJECTBACKUPS).filter(({ status }) => status?.phase === "Succeeded")) {
    const { creationTimestamp, namespace } = backup.metadata;
    const contents = new Map<string, Rows>();
    const services = projects.find(({ name }) => name === namespace)?.services ?? [];
    for (const name of services.flatMap(({ volumes }) => volumes)) {
      const snapshot = backup.status!.volumes!.find((one) => one.name === name)?.snapshot;
      const stored = repositories.snapshots.find(({ id }) => id === snapshot);
      if (stored === undefined) throw violation("reports are true", `backup ${keyOf(backup)} lacks ${name}`);
      contents.set(`${namespace}/${name}`, rowsIn(stored.folder));
    }
    const ageMs = time.now() - parseTime(creationTimestamp!)!;
    ledger.checkInstant(`backup ${keyOf(backup)}`, contents, time.monotonic() - ageMs);
  }
}
