import { type Plan, type Write, idOf } from "@trireme/release";
import { counted, printable } from "../model/format.ts";
import { Step } from "./change.tsx";
import { Card, Notice } from "./page.tsx";

/** Shows a plan, and the keys of the file that do not act as they do in Docker. */
export function Review({ plan }: { plan: Plan }) {
  const { report = [] } = plan.conversion ?? {};
  const changes = plan.writes.filter(({ verb }) => verb !== "keep");
  const kept = plan.writes.filter(({ verb }) => verb === "keep");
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
        aside={<span className="muted">{changes.length === 0 ? "No changes" : counted(changes.length, "change")}</span>}
      >
        <div className="deploy-list">
          {changes.map((write) => (
            <Steps key={idOf(write.object)} write={write} open={changes.length === 1} />
          ))}
          {kept.length > 0 && <p className="muted">Unchanged: {kept.map(({ object }) => idOf(object)).join(", ")}.</p>}
        </div>
      </Card>
    </>
  );
}

function Steps({ write: { verb, object, current, desired = object }, open }: { write: Write; open: boolean }) {
  const named = { kind: object.kind ?? "", name: object.metadata.name };
  return (
    <>
      {(verb === "delete" || verb === "replace") && (
        <Step open={open} step={{ verb: "delete", object: named, current, desired: undefined }} />
      )}
      {(verb === "create" || verb === "replace") && (
        <Step open={open} step={{ verb: "create", object: named, current: undefined, desired }} />
      )}
      {verb === "update" && <Step open={open} step={{ verb, object: named, current, desired }} />}
    </>
  );
}
