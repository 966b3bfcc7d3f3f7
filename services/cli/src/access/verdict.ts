import { COMPONENTSTATUSES, type ComponentStatus, HEALTHREPORTS, type HealthReport } from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { NO_LEADER, type Problem, type Verdict, sentenceOf, unknownVerdict, verdictOf } from "@trireme/health";
import { type Paint, plainLine } from "../colour.ts";

const MAX_PROBLEMS = 20;
const TOO_OLD = "this cluster is too old to report its health; `tri why -A` checks its services";

/** Returns the cluster's verdict on one namespace, or on all. */
export function readVerdict(client: ApiClient, namespace: string | undefined): Promise<Verdict> {
  const request = client.resource<HealthReport>(HEALTHREPORTS, namespace).list();
  return verdictFrom(
    client,
    request.then(({ items }) => items),
  );
}

async function verdictFrom(client: ApiClient, reports: Promise<readonly HealthReport[]>): Promise<Verdict> {
  try {
    const [items, controllers] = await Promise.all([
      reports,
      ignoring("Forbidden", client.resource<ComponentStatus>(COMPONENTSTATUSES).get("controller-manager")),
    ]);
    return controllers?.conditions?.[0]?.status === "False" ? unknownVerdict(NO_LEADER) : verdictOf(items);
  } catch (thrown) {
    return unknownVerdict(hasCode(thrown, "NotFound") ? TOO_OLD : errorFrom(thrown).message);
  }
}

/** Whether an application is down, or the cluster has failed to report its health. */
export function isFailure({ state, summary }: Verdict): boolean {
  return state === "Down" || (state === "Unknown" && summary !== TOO_OLD);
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
