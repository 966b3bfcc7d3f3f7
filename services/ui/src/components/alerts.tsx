import { type Problem, sentenceOf } from "@trireme/health";
import { printable } from "../model/format.ts";
import { Command, Notice } from "./page.tsx";

/** `tri status` prints more. */
const MAX_ALERTS = 5;

export const describeProblem = (problem: Problem): string => `${printable(sentenceOf(problem, Date.now()))}.`;

/** Problems of the verdict, with their fixes. */
export function Alerts({ problems }: { problems: readonly Problem[] }) {
  return (
    <>
      {problems.slice(0, MAX_ALERTS).map((problem) => (
        <Notice
          key={`${problem.namespace}/${problem.id}`}
          tone={problem.severity === "Critical" ? "failed" : "warning"}
        >
          <p>{describeProblem(problem)}</p>
          {problem.fix && <Command text={problem.fix} />}
        </Notice>
      ))}
      {problems.length > MAX_ALERTS && <Notice>There are {problems.length - MAX_ALERTS} more problems.</Notice>}
    </>
  );
}
