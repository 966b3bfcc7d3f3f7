import { COMPONENTSTATUSES, type ComponentStatus, HEALTHREPORTS, type HealthReport } from "@trireme/api";
import { errorFrom, ignoring, parseJson } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { CLUSTER_PATH, type ClusterStatus } from "@trireme/contracts";
import {
  NO_CONTROLLERS,
  NO_LEADER,
  type Problem,
  type Verdict,
  isSecondServer,
  lostMajority,
  outageVerdict,
  rejectedWrites,
  sentenceOf,
  unknownVerdict,
  verdictOf,
} from "@trireme/health";
import { type Paint, plainLine } from "../colour.ts";

const MAX_PROBLEMS = 20;

/** Returns the cluster's verdict on one namespace, or on all. If the reports may be stale, it names the cause. */
export async function readVerdict(client: ApiClient, namespace: string | undefined): Promise<Verdict> {
  const request = client.resource<HealthReport>(HEALTHREPORTS, namespace).list();
  const reports = request.then(({ items }) => items);
  const [verdict, status] = await Promise.all([verdictFrom(client, reports), readServers(client)]);
  const rejected = status && rejectedWrites(status);
  if (rejected) {
    const outage = outageVerdict(rejected);
    // A full disk also stops applications, which must not disappear behind the store.
    return verdict.state === "Down" ? { ...verdict, problems: [...outage.problems, ...verdict.problems] } : outage;
  }
  // The Lease was read, which takes a majority.
  if (verdict.summary === NO_LEADER) return outageVerdict(NO_CONTROLLERS);
  const lost = status && verdict.state === "Unknown" && lostMajority(status);
  return lost ? outageVerdict(lost) : verdict;
}

/** Returns why a request to the cluster has failed, if its servers show a cause. */
export async function readOutage(client: ApiClient): Promise<Verdict | undefined> {
  const status = await readServers(client);
  const outage = status && (lostMajority(status) ?? rejectedWrites(status));
  return outage && outageVerdict(outage);
}

/** Returns undefined if no server responds, or if the caller may not see the servers. */
export async function readServers(client: ApiClient): Promise<ClusterStatus | undefined> {
  const response = await ignoring(["ServiceUnavailable", "Timeout"], client.raw("GET", CLUSTER_PATH));
  return response?.status === 200 ? (parseJson(response.body.toString()) as ClusterStatus) : undefined;
}

async function verdictFrom(client: ApiClient, reports: Promise<readonly HealthReport[]>): Promise<Verdict> {
  try {
    const [items, controllers] = await Promise.all([
      reports,
      ignoring("Forbidden", client.resource<ComponentStatus>(COMPONENTSTATUSES).get("controller-manager")),
    ]);
    return controllers?.conditions?.[0]?.status === "False" ? unknownVerdict(NO_LEADER) : verdictOf(items);
  } catch (thrown) {
    return unknownVerdict(errorFrom(thrown).message);
  }
}

/** Whether an application is down, a database has a second server, or the cluster has failed to report its health. */
export function isFailure({ problems, state }: Verdict): boolean {
  return state === "Down" || state === "Unknown" || problems.some(isSecondServer);
}

/** Returns the problems with their fixes, or else one line on the whole. */
export function formatVerdict({ state, summary, problems }: Verdict, paint: Paint): string[] {
  return problems.length > 0 ? formatProblems(problems, paint) : [plainLine(`${state}: ${summary}.`)];
}

/** Returns the lines that `ps` and `why` add to their output, without the fixes that start with `command`. */
export async function readProblems(
  client: ApiClient,
  reports: Promise<readonly HealthReport[]>,
  paint: Paint,
  command?: string,
): Promise<string[]> {
  const verdict = await verdictFrom(client, reports);
  if (verdict.summary === NO_LEADER) return formatVerdict(verdict, paint);
  const problems = verdict.problems.map((one) => (command && one.fix?.startsWith(command) ? { ...one, fix: "" } : one));
  return formatProblems(problems, paint);
}

function formatProblems(problems: readonly Problem[], paint: Paint): string[] {
  const more = problems.length - MAX_PROBLEMS;
  return [
    ...problems
      .slice(0, MAX_PROBLEMS)
      .flatMap((problem) => [
        paint(problem.severity === "Critical" ? "red" : "yellow", plainLine(sentenceOf(problem, Date.now()))),
        ...(problem.fix ? [`  ${paint("cyan", plainLine(problem.fix))}`] : []),
      ]),
    ...(more > 0 ? [`and ${more} more; \`tri get health -A -o yaml\` lists all`] : []),
  ];
}
