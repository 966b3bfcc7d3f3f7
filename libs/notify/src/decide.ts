/** Decides which message a channel sends next. */
import type { Alert, HealthReport } from "@trireme/api";
import { CLUSTER_NAMESPACE } from "@trireme/health";

/** How long a cause waits for its effects, so that one message has them all. */
const GROUP_WAIT_MS = 10_000;
/** How long a problem must be gone. Outlasts flapping, and the first reports of a new leader. */
const RESOLVE_WAIT_MS = 30_000;
/** How long effects may outlast their cause before they are reported as problems of their own. */
const LINGER_MS = 120_000;
/** The age at which a warning that has become critical is sent again. */
const ESCALATE_MS = 300_000;
/** The end of a problem is dropped if it cannot be sent for this long. */
const EXPIRY_MS = 86_400_000;
/** More causes at once share one message. */
const MAX_SEPARATE = 3;
/** Bounds of the open problems, which keep the status below 1 MB. Further ones wait. */
const MAX_SENT = { ofProject: 20, ofProjects: 500 };

export interface PlacedAlert extends Alert {
  readonly namespace: string;
}

/** A problem that was reported and is not over. Stored in the channel's status. */
export interface Sent extends Omit<PlacedAlert, "reason" | "fix" | "cause"> {
  /** The key of its group. */
  readonly group: string;
  readonly sentAt: number;
}

/** The alerts of one cause. The first is the cause itself, if the channel can see it. */
type Group = readonly [PlacedAlert, ...PlacedAlert[]];

export type Message =
  | { readonly type: "firing"; readonly groups: readonly Group[] }
  | { readonly type: "resolved"; readonly problems: readonly (Sent & { readonly endedAt: number })[] }
  | { readonly type: "test"; readonly id: string };

/** The state between two decisions. A new leader starts without it, which only delays a message. */
export interface Memory {
  /** When each unreported group was first seen. */
  readonly pending: ReadonlyMap<string, number>;
  /** For each sent problem: the keys of its effects, and when its own alert ended. */
  readonly open: ReadonlyMap<string, { readonly effects: readonly string[]; readonly endedAt: number | undefined }>;
}

export const NO_MEMORY: Memory = { pending: new Map(), open: new Map() };

export interface Observed {
  /** The reports that the channel may see. */
  readonly reports: readonly HealthReport[];
  readonly sent: readonly Sent[];
  readonly memory: Memory;
  /** No message is due before this time: the end of muting, backoff and rate limit. */
  readonly notBefore: number;
  readonly now: number;
}

export interface Decision {
  readonly sent: readonly Sent[];
  readonly memory: Memory;
  /** The message that is due, and the value of `sent` once it is delivered. */
  readonly next?: { readonly message: Message; readonly sent: readonly Sent[] };
  /** When to decide again if nothing changes. Infinity if never. */
  readonly wakeAt: number;
}

const keyOf = ({ namespace, id }: Pick<PlacedAlert, "namespace" | "id">): string => `${namespace}/${id}`;
const severityOf = (group: Group): Alert["severity"] =>
  group.some(({ severity }) => severity === "Critical") ? "Critical" : "Warning";

export function decide(observed: Observed): Decision {
  const { reports, notBefore, now } = observed;
  const alerts = new Map(
    reports.flatMap(({ metadata: { name: namespace }, alerts: own = [] }) =>
      own.map((alert): [string, PlacedAlert] => [keyOf({ namespace, id: alert.id }), { ...alert, namespace }]),
    ),
  );
  const groups = groupByCause(alerts);
  let wakeAt = Infinity;
  const hasCome = (time: number): boolean => {
    if (time > now) wakeAt = Math.min(wakeAt, time);
    return time <= now;
  };
  const { sent, open, ended } = followSent(observed, alerts, groups, hasCome);
  const explained = new Set([...open].flatMap(([key, one]) => [key, ...(one.endedAt ? one.effects : [])]));
  const sentByKey = new Map(sent.map((one) => [keyOf(one), one]));
  const pending = new Map<string, number>();
  const due = [...groups].filter(([key, group]) => {
    const earlier = sentByKey.get(keyOf(group[0]));
    if (earlier !== undefined) {
      const isWorse = earlier.severity === "Warning" && severityOf(group) === "Critical";
      return isWorse && hasCome(earlier.sentAt + ESCALATE_MS);
    }
    // If the channel cannot see the cause, the group counts as sent once any of its effects was sent.
    const isSent = !alerts.has(key) && group.some((alert) => sentByKey.get(keyOf(alert))?.group === key);
    if (isSent || group.every((alert) => explained.has(keyOf(alert)))) return false;
    pending.set(key, observed.memory.pending.get(key) ?? now);
    return hasCome(pending.get(key)! + GROUP_WAIT_MS);
  });
  const next = firing(due, sent, now) ?? resolved(ended, sent);
  return { sent, memory: { pending, open }, ...(next && hasCome(notBefore) && { next }), wakeAt };
}

/** Returns the groups by the key of their first cause. Those of the cluster and critical ones come first. */
function groupByCause(alerts: ReadonlyMap<string, PlacedAlert>): Map<string, Group> {
  const rootOf = (key: string, path: readonly string[]): string => {
    const alert = alerts.get(key);
    if (!alert?.cause) return key;
    if (path.includes(key)) return path.slice(path.indexOf(key)).toSorted()[0]!;
    const own = keyOf({ namespace: alert.namespace, id: alert.cause });
    return rootOf(alerts.has(own) ? own : keyOf({ namespace: CLUSTER_NAMESPACE, id: alert.cause }), [...path, key]);
  };
  const ranked = [...alerts].map(([key, alert]) => {
    const root = rootOf(key, []);
    return { root, alert, rank: [root !== key, alert.namespace !== CLUSTER_NAMESPACE, alert.severity, key].join() };
  });
  const sorted = ranked.toSorted((a, b) => (a.rank < b.rank ? -1 : 1));
  const byRoot = Map.groupBy(sorted, ({ root }) => root);
  return new Map([...byRoot].map(([root, [first, ...rest]]) => [root, [first!.alert, ...rest.map((it) => it.alert)]]));
}

/** Returns the sent problems that are kept, and those of them whose end is due. */
function followSent(
  { reports, sent: before, memory, now }: Observed,
  alerts: ReadonlyMap<string, PlacedAlert>,
  groups: ReadonlyMap<string, Group>,
  hasCome: (time: number) => boolean,
) {
  const open = new Map<string, { effects: string[]; endedAt: number | undefined }>();
  const ended: (Sent & { endedAt: number })[] = [];
  const sent = before.filter((problem) => {
    const key = keyOf(problem);
    const known = memory.open.get(key);
    const current = groups.get(problem.group)?.map(keyOf) ?? [];
    const effects = [...new Set([...(known?.effects ?? []), ...current])].filter((one) => alerts.has(one));
    const outcome = alerts.has(key) ? "lasting" : outcomeOf(problem, reports);
    const endedAt = outcome === "lasting" ? undefined : (known?.endedAt ?? now);
    if (endedAt !== undefined && hasCome(endedAt + (effects.length > 0 ? LINGER_MS : RESOLVE_WAIT_MS))) {
      if (outcome === "removed" || now > endedAt + EXPIRY_MS) return false;
      ended.push({ ...problem, endedAt });
    }
    open.set(key, { effects, endedAt });
    return true;
  });
  return { sent, open, ended };
}

/** Returns the state of a problem whose alert is gone. An application that was deleted or stopped has not recovered. */
function outcomeOf({ namespace, id }: Sent, reports: readonly HealthReport[]): "lasting" | "removed" | "recovered" {
  const { alerts = [], applications = [] } = reports.find(({ metadata }) => metadata.name === namespace) ?? {};
  // A second failed release replaces the first, and does not resolve it.
  if (id.startsWith("release/") && alerts.some((one) => one.id.startsWith("release/"))) return "removed";
  const running = applications.filter(({ state }) => state !== "Stopped");
  if (!id.startsWith("application/")) {
    return running.length > 0 || namespace === CLUSTER_NAMESPACE ? "recovered" : "removed";
  }
  const state = running.find(({ name }) => id === `application/${name}`)?.state;
  return state === undefined ? "removed" : state === "Healthy" || state === "Slow" ? "recovered" : "lasting";
}

function firing(due: readonly [string, Group][], sent: readonly Sent[], now: number): Decision["next"] {
  const after = new Map(sent.map((one) => [keyOf(one), one]));
  const counts = Map.groupBy(sent, ({ namespace }) => namespace);
  const groups: Group[] = [];
  for (const [key, group] of due) {
    const { namespace, id, type, since, summary } = group[0];
    const own = counts.get(namespace) ?? [];
    const isFull = own.length >= MAX_SENT.ofProject || after.size >= MAX_SENT.ofProjects;
    if (isFull && namespace !== CLUSTER_NAMESPACE && !after.has(keyOf(group[0]))) continue;
    const problem = { namespace, id, type, since, summary, severity: severityOf(group), group: key, sentAt: now };
    after.set(keyOf(problem), problem);
    counts.set(namespace, [...own, problem]);
    groups.push(group);
    if (due.length <= MAX_SEPARATE) break;
  }
  return groups.length === 0 ? undefined : { message: { type: "firing", groups }, sent: [...after.values()] };
}

function resolved(ended: readonly (Sent & { endedAt: number })[], sent: readonly Sent[]): Decision["next"] {
  if (ended.length === 0) return undefined;
  const problems = ended.length <= MAX_SEPARATE ? ended.slice(0, 1) : ended;
  const keys = new Set(problems.map(keyOf));
  return { message: { type: "resolved", problems }, sent: sent.filter((one) => !keys.has(keyOf(one))) };
}
