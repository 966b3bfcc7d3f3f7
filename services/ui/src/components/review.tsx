import { describeNextRuns } from "@trireme/compose";
import { type Change, type Plan, idOf } from "@trireme/release";
import { counted, printable } from "../model/format.ts";
import { Step } from "./change.tsx";
import { Card, Notice } from "./page.tsx";

/** Shows a plan, and the keys of the file that do not act as they do in Docker. */
export function Review({ plan }: { plan: Plan }) {
  const { report = [] } = plan.conversion ?? {};
  const changes = plan.changes.filter(({ result }) => result !== "unchanged");
  const keys = (["ignored", "adapted"] as const).flatMap((wanted) =>
    report.filter(({ outcome }) => outcome === wanted),
  );
  return (
    <>
      {plan.obstacles.map((text) => (
        <Notice key={text} tone="failed">
          {printable(text)}
        </Notice>
      ))}
      {plan.cautions.map((text) => (
        <Notice key={text}>{printable(text)}</Notice>
      ))}
      {keys.length > 0 && (
        <Card title="Ignored and adapted keys">
          <ul className="deploy-list">
            {keys.map(({ section, key, outcome, reason, place }, i) => (
              <li key={i}>
                <span className="tag">{outcome}</span>{" "}
                <code>{printable([section, key].filter(Boolean).join("."))}</code> {printable(reason)}{" "}
                <span className="muted">(line {place.line})</span>
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Card
        title="Plan"
        aside={plan.differences.length + changes.length === 0 && <span className="muted">No changes</span>}
      >
        <div className="deploy-list">
          <ul>
            {[...plan.differences, ...describeNextRuns(changes, Date.now())].map(({ subject, text }, i) => (
              <li key={i}>
                <strong>{printable(subject)}</strong>: {printable(text)}
              </li>
            ))}
          </ul>
          {changes.length > 0 && (
            // A deletion is never hidden.
            <details open={plan.differences.length === 0 || changes.some(({ result }) => result === "deleted")}>
              <summary className="muted">{counted(changes.length, "Kubernetes object")}</summary>
              {changes.map((change) => (
                <Steps key={idOf(change.object)} change={change} />
              ))}
            </details>
          )}
        </div>
      </Card>
    </>
  );
}

function Steps({ change: { result, object, before: current, after: desired = object } }: { change: Change }) {
  const subject = `${object.kind} ${object.metadata.name}`;
  return (
    <>
      {(result === "deleted" || result === "replaced") && (
        <Step step={{ verb: "delete", current, desired: undefined }} subject={subject} />
      )}
      {(result === "created" || result === "replaced") && (
        <Step step={{ verb: "create", current: undefined, desired }} subject={subject} />
      )}
      {result === "configured" && <Step step={{ verb: "update", current, desired }} subject={subject} />}
    </>
  );
}
