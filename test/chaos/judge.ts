/** Compares what Trireme said with what was true. Pure. */
import { type Fault, HOSTS, MINUTE_MS, NODES, describeFault, hostsOf, isDamage } from "./plan.ts";
import { type Attempt, type Span, type Timeline, type Verdict, textOf } from "./timeline.ts";

/** An outage has ended once no visit fails for this long. */
const RECOVERY_MS = 6_000;

/** A pause between two failures that holds three visits. The site has then served, even if it stops again. */
const SERVICE_MS = 3_500;

/** Once the faults end, the API may return the report from before them until a new leader has written one. */
const BOOT_MS = 30_000;

/** Returns the first violation of each rule. */
export function judgeVerdicts(timeline: Timeline): string[] {
  const found = new Map<string, string>();
  for (const verdict of timeline.verdicts.filter(({ from }) => from >= timeline.start + MINUTE_MS)) {
    for (const claim of wrongClaims(timeline, verdict)) {
      const second = Math.round((verdict.from - timeline.start) / 1000);
      if (!found.has(claim)) found.set(claim, `at ${second} s, ${claim}: ${textOf(verdict)}`);
    }
  }
  return [...found.values()];
}

/** Judges a verdict by the minute before it. */
function* wrongClaims({ faults, visits, verdicts }: Timeline, verdict: Span & Verdict): Generator<string> {
  const minute = { from: verdict.from - MINUTE_MS, to: verdict.to };
  const isInMinute = ({ from }: Span): boolean => from >= minute.from && from <= minute.to;
  const all = faults.map(({ fault }) => fault);
  const lasting = faults.filter(
    ({ from, to, fault }) => from <= minute.from && to >= minute.to && isCostly(fault, all),
  );
  const isNamed = (fault: Fault): boolean =>
    fault.kind === "blackout" || hostsOf(fault).some((host) => textOf(verdict).includes(host));
  const unnamed = lasting.filter(({ fault }) => !isNamed(fault));
  // Without a majority, only the servers can be seen.
  if (verdict.state !== "Unknown" || unnamed.length === lasting.length)
    for (const { fault } of unnamed) yield `the verdict omits the ${describeFault(fault)}`;
  if (verdict.state === "Healthy" && lasting.length > 0) yield "redundancy is lost for a minute";
  const isBooting = faults.some(({ to }) => to < verdict.to && verdict.from < to + BOOT_MS);
  // A verdict can be ahead of the visits, or behind them.
  const near = { from: verdict.from - RECOVERY_MS, to: verdict.to + RECOVERY_MS };
  const isOutage = longestPause(visits, { from: minute.from, to: near.to }) <= RECOVERY_MS;
  if (verdict.state === "Healthy" && !isBooting && isOutage && longestPause(visits, near) <= SERVICE_MS)
    yield "visitors fail for a minute";

  const said = verdicts.filter(isInMinute);
  const serves = visits.filter(isInMinute).every(({ error }) => error === undefined);
  if (serves && said.every(({ state }) => state === "Down")) yield "the site serves for a minute";
  for (const host of HOSTS.filter((one) => !all.flatMap(hostsOf).includes(one))) {
    if (said.every(({ problems }) => problems.some(({ id }) => id.endsWith(`/${host}`)))) yield `${host} has no fault`;
  }
}

/** Whether a fault must be reported even if no visitor fails. */
function isCostly(fault: Fault, all: readonly Fault[]): boolean {
  // A damaged store is replaced while the fault is still on the timeline, and TCP hides a loss of packets.
  if (isDamage(fault.kind) || fault.kind === "packet loss") return false;
  if (fault.kind !== "partition" && fault.kind !== "one-way partition") return true;
  // A node has other servers, and a broken peer hides the path to it.
  const isPeerWell = all.every((other) => other === fault || other.host !== fault.peer);
  return isPeerWell && NODES.includes(fault.host) === NODES.includes(fault.peer);
}

/** Returns the longest time in the span in which no failed visit began, in milliseconds. */
function longestPause(visits: readonly Attempt[], { from, to }: Span): number {
  const failures = visits.filter((visit) => visit.error !== undefined && visit.from > from && visit.from < to);
  const times = [from, ...failures.map((visit) => visit.from).toSorted((a, b) => a - b), to];
  return Math.max(...times.slice(1).map((time, i) => time - times[i]!));
}

/** Returns the acknowledged writes that are not stored, other than those that a restore was asked to discard. */
export function lostWrites(
  acknowledged: ReadonlyMap<string, Span>,
  stored: ReadonlySet<string>,
  discarded?: Span,
): string[] {
  const mayBeLost = ({ from, to }: Span): boolean =>
    discarded !== undefined && to >= discarded.from && from <= discarded.to;
  return [...acknowledged].filter(([name, span]) => !stored.has(name) && !mayBeLost(span)).map(([name]) => name);
}
