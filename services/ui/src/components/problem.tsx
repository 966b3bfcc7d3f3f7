import type { KubeObject } from "@trireme/api";
import type { Diagnosis, Fix } from "@trireme/diagnosis";
import { type Change, type PostMortem, needsRollback, suspectsOf } from "@trireme/history";
import { useState } from "react";
import { useDiagnosis, useHistory, usePostMortems } from "../api/records.ts";
import { type Workload, podQueryOf } from "../model/projects.ts";
import { formatBytes, printable } from "../model/format.ts";
import type { Kind } from "../model/kinds.ts";
import { command as commandLine } from "../model/links.ts";
import { type Status, isProblem } from "../model/status.ts";
import { ChangeLine, ChangeLink } from "./change.tsx";
import { Icon } from "./icon.tsx";
import { Age, Command } from "./page.tsx";

const causesOf = (diagnosis: Diagnosis): Diagnosis[] => [diagnosis, ...diagnosis.causes.flatMap(causesOf)];
const fixesOf = ({ causes, fixes }: Diagnosis): Fix[] => [...causes.flatMap(fixesOf), ...fixes];

/** Fixes and log lines of a problem. `tri why` prints all. */
const MAX_FIXES = 2;
const MAX_LINES = 5;

/** What `tri why` says about an object that does not work. */
export function Explanation({ kind, object, status }: { kind: Kind; object: KubeObject; status: Status }) {
  const diagnosis = useDiagnosis(kind, object, status.label);
  if (diagnosis === undefined) return <p className="muted">Examining…</p>;
  const fixes = [...new Map(fixesOf(diagnosis).map((fix) => [fix.command, fix])).values()];
  return (
    <>
      {causesOf(diagnosis).map(({ object: subject, message, details }, i) => (
        <p key={i}>
          {i > 0 && <span className="muted">because </span>}
          <code>{subject}</code> {printable(message)}
          {details.map((line, j) => (
            <span key={j} className="detail">
              {printable(line)}
            </span>
          ))}
        </p>
      ))}
      {fixes.slice(0, MAX_FIXES).map(({ description, command }) => (
        <div key={command} className="fix">
          <p>{printable(description)}</p>
          <Command text={command} />
        </div>
      ))}
    </>
  );
}

/** Rows of a description list: the last exit of a workload, its diagnosis, and the change that may have broken it. */
export function WorkloadFailure({ workload, showsChange }: { workload: Workload; showsChange: boolean }) {
  const { object, pods } = workload;
  const { namespace = "", name } = object.metadata;
  const [isOpen, setOpen] = useState(false);
  const ended = usePostMortems({ namespace, ...podQueryOf([workload]), range: "1h" }).data?.items;
  // A failure of an earlier revision does not explain this one.
  const revisions = new Set(
    pods.flatMap((one) =>
      one.status.tone === "ok" ? [] : (one.pod.metadata.ownerReferences?.[0]?.name ?? one.pod.metadata.name),
    ),
  );
  const latest = ended?.find(({ owner, pod }) => revisions.has(owner?.name ?? pod));
  const entries = useHistory({ type: "change", namespace, system: false, limit: 200 }).data?.entries ?? [];
  const changes = entries.filter((entry) => entry.type === "change");
  const suspect = latest
    ? suspectsOf(latest, changes)[0]
    : changes.find((one) => one.object.uid === object.metadata.uid && one.verb === "update" && hasCreated(one, pods));
  return (
    <>
      <dt>{latest ? "Last exit" : name}</dt>
      <dd>
        {latest && (
          <>
            <p>
              {describeEnd(latest)}, <Age of={latest.finishedAt} ago />
            </p>
            <Evidence of={latest} />
          </>
        )}
        <details onToggle={(event) => setOpen(event.currentTarget.open)}>
          <summary>Diagnosis</summary>
          {isOpen && <Explanation {...workload} />}
        </details>
      </dd>
      {suspect && showsChange && (
        <>
          <dt>Changed</dt>
          <dd>
            <ChangeLine change={suspect} />
            {needsRollback(suspect) ? (
              <Command text={commandLine("tri", "rollback", namespace)} />
            ) : (
              <ChangeLink id={suspect.id} className="button primary">
                <Icon name="undo" />
                Review and undo this change
              </ChangeLink>
            )}
          </dd>
        </>
      )}
    </>
  );
}

/** A change is followed by its pods within this time. */
const ROLLOUT_MS = 60_000;

/** Whether a pod that does not work was created because of a change. */
function hasCreated({ time }: Change, pods: Workload["pods"]): boolean {
  return pods.some(
    ({ pod, status }) =>
      isProblem(status) && Math.abs(Date.parse(pod.metadata.creationTimestamp ?? "") - time) < ROLLOUT_MS,
  );
}

export function describeEnd({ container, exitCode, signal, reason, outOfMemory }: PostMortem): string {
  if (outOfMemory) {
    const { limitBytes } = outOfMemory;
    return `${container} ran out of memory${limitBytes ? ` at its limit of ${formatBytes(limitBytes)}` : ""}`;
  }
  const how = signal ? `was killed by ${signal}` : `exited with code ${exitCode}`;
  return `${container} ${how}${reason === "Error" ? "" : ` (${reason})`}`;
}

/** The last lines and probe failures of a container. */
export function Evidence({ of: { lastLines, probeFailures } }: { of: PostMortem }) {
  const probes = probeFailures.slice(-2).map(({ probe, message }) => `[${probe} check] ${message}`);
  const lines = [...lastLines.slice(-MAX_LINES), ...new Set(probes)];
  return lines.length > 0 && <pre className="excerpt">{lines.map(printable).join("\n")}</pre>;
}
