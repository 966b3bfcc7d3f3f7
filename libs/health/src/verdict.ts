/** How clients show reports. */
import type { Alert, ApplicationHealth, HealthReport, HealthState, Safeguard } from "@trireme/api";
import { CLUSTER_NAMESPACE, type Explanation } from "./facts.ts";
import type { Outage } from "./servers.ts";
import { listed } from "./text.ts";

/** An alert, or an application that is not well and may have no alert yet. */
export interface Problem extends Pick<Alert, "id" | "severity" | "since" | "summary">, Omit<Explanation, "cause"> {
  readonly namespace: string;
}

/** The health of all that a caller can see. */
export interface Verdict {
  /** Down only if an application is. Any other alert makes it Degraded. */
  readonly state: HealthState;
  /** One clause that summarizes all reports. */
  readonly summary: string;
  /** Applications first, the most urgent at the top. */
  readonly problems: readonly Problem[];
  /** The table of safeguards. Absent if it is empty or may be stale. */
  readonly safeguards?: readonly (Safeguard & { readonly namespace: string })[];
}

/** The summary while the reports may be stale. */
export const NO_LEADER = "no server runs the controllers, so health is not checked";

const DAY_MS = 86_400_000;

export const isProblem = (state: string): boolean => state === "Down" || state === "Degraded";

/**
 * Returns a sentence such as "blog is down since 14:02: its database was on node1", without a full stop. A time that is
 * more than a day before `now` has its date. `timeZone` defaults to the local one.
 */
export function sentenceOf(
  { id, summary, since, reason }: Pick<Problem, "id" | "summary" | "since" | "reason">,
  now: number,
  timeZone?: string,
): string {
  const at = new Date(since);
  const day = now - at.getTime() < DAY_MS ? {} : ({ day: "numeric", month: "short" } as const);
  const time = at.toLocaleString("en-GB", { ...day, hour: "2-digit", minute: "2-digit", timeZone });
  // A failed release is an event, and all other problems are states.
  const preposition = id.startsWith("release/") ? "at" : "since";
  return `${summary}${since && ` ${preposition} ${time}`}${reason ? `: ${reason}` : ""}`;
}

/** Returns the summary of a problem for a reader of several projects. */
export function summaryWithProject({ id, namespace, summary }: Pick<Problem, "id" | "namespace" | "summary">): string {
  const named = [`application/${namespace}`, "backups/verification", "move", "pause"];
  const isNamed = id.startsWith("release/") || named.includes(id);
  return isNamed || namespace === CLUSTER_NAMESPACE ? summary : `in ${namespace}, ${summary}`;
}

/** Returns the verdict if the reports cannot be read, or may be stale. */
export function unknownVerdict(summary: string): Verdict {
  return { state: "Unknown", summary, problems: [] };
}

/** Returns the verdict while an outage keeps the reports from being written. Its problem has an empty `since`. */
export function outageVerdict(outage: Outage): Verdict {
  return {
    state: "Unknown",
    summary: outage.summary,
    problems: [{ ...outage, namespace: CLUSTER_NAMESPACE, since: "" }],
  };
}

export function verdictOf(reports: readonly HealthReport[]): Verdict {
  const safeguards = reports.flatMap(({ metadata: { name: namespace }, safeguards: own = [] }) =>
    own.map((one) => ({ ...one, namespace })),
  );
  // A report with only safeguards is no reason to name the project of each problem.
  const relevant = reports.filter(({ alerts, applications }) => alerts?.length || applications?.length);
  return { ...summarize(relevant), ...(safeguards.length > 0 && { safeguards }) };
}

/** Returns the warnings of the safeguards that have no alert, such as that of a missing channel. */
export function safeguardWarnings({ problems, safeguards = [] }: Verdict): { text: string; fix: string }[] {
  return safeguards.flatMap(({ fix = "", id, namespace, warning }) =>
    warning && !problems.some((one) => one.namespace === namespace && one.id === id) ? { text: warning, fix } : [],
  );
}

function summarize(reports: readonly HealthReport[]): Verdict {
  const all = reports.flatMap(({ metadata: { name: namespace }, applications = [] }) =>
    applications.map((one) => ({ ...one, namespace, label: labelOf(one.name, namespace, reports.length) })),
  );
  const inState = (state: HealthState) => all.filter((one) => one.state === state);
  const clause = (state: HealthState): string[] => {
    const names = inState(state).map(({ label }) => label);
    const word = state === "Healthy" ? "up" : state.toLowerCase();
    return names.length === 0 ? [] : [`${listed(names)} ${names.length === 1 ? "is" : "are"} ${word}`];
  };
  const symptoms = new Set(all.map(({ namespace, symptom }) => `${namespace} ${symptom}`));
  const alerts = reports
    .flatMap(({ metadata: { name: namespace }, alerts: own = [] }) => own.map((alert) => ({ ...alert, namespace })))
    // The state of an application is more recent than its alert, and names its overload.
    .filter(({ id, namespace }) => !id.startsWith("application/") && !symptoms.has(`${namespace} ${id}`))
    .toSorted(
      (a, b) => Number(a.cause !== undefined) - Number(b.cause !== undefined) || a.severity.localeCompare(b.severity),
    );
  const problems: Problem[] = [
    ...(["Down", "Degraded", "Slow"] as const)
      .flatMap(inState)
      .filter((one) => !isRepeated(one, alerts))
      .map(problemOf),
    ...alerts.map(({ id, namespace, severity, since, summary, reason, fix }) => ({
      id,
      namespace,
      severity,
      since,
      summary: reports.length === 1 ? summary : summaryWithProject({ id, namespace, summary }),
      reason,
      fix,
    })),
  ];
  const worst = (["Down", "Degraded"] as const).find((state) => inState(state).length > 0);
  if (worst !== undefined) return { state: worst, summary: clause(worst)[0]!, problems };
  if (alerts.length > 0)
    return { state: "Degraded", summary: problems.find(({ id }) => id === alerts[0]!.id)!.summary, problems };
  const state = (["Slow", "Starting"] as const).find((one) => inState(one).length > 0) ?? "Healthy";
  const summary = (["Slow", "Starting", "Healthy", "Stopped"] as const).flatMap(clause).join("; ");
  return { state, summary: summary || "no application is running", problems };
}

/** Whether the only problem of an application is a release, a second server or a scheduled job that has an alert. */
function isRepeated(
  { namespace, reason, services = [] }: ApplicationHealth & { namespace: string },
  alerts: readonly Problem[],
): boolean {
  const causes = alerts.filter((one) => one.namespace === namespace && /^(?:release|second-server)\//.test(one.id));
  if (reason !== undefined && causes.some((one) => one.reason === reason)) return true;
  const [only, ...others] = services.filter(({ state }) => isProblem(state));
  if (only?.kind !== "CronJob" || others.length > 0) return false;
  return alerts.some((one) => one.namespace === namespace && one.id === `job/${only.name}`);
}

function labelOf(name: string, namespace: string, namespaces: number): string {
  return namespaces === 1 || namespace === name || namespace === "default" ? name : `${name} (${namespace})`;
}

function problemOf(application: ApplicationHealth & { namespace: string; label: string }): Problem {
  const { name, namespace, label, state, since, reason, fix } = application;
  const severity = state === "Down" ? "Critical" : "Warning";
  return {
    id: `application/${name}`,
    namespace,
    severity,
    since,
    summary: `${label} is ${state.toLowerCase()}`,
    reason,
    fix,
  };
}

/** Whether a problem is a second server on the data of a database, which corrupts it while the site still works. */
export const isSecondServer = ({ id }: Problem): boolean => id.startsWith("second-server/");

/** Whether a problem is about backups. A general warning of missing backups would then repeat it. */
export const hasBackupAlert = ({ problems }: Verdict): boolean => problems.some(({ id }) => /^backups?\//.test(id));
