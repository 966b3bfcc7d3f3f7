import { Link } from "@tanstack/react-router";
import type { KubeObject } from "@trireme/api";
import type { Diagnosis, Fix } from "@trireme/diagnosis";
import { type Change, type PostMortem, needsRollback, suspectsOf } from "@trireme/history";
import type { ReactNode } from "react";
import { useDiagnosis, useHistory, usePostMortems } from "../api/records.ts";
import { type ProjectView, type Workload, podQueryOf } from "../model/projects.ts";
import { formatBytes, printable } from "../model/format.ts";
import type { Kind } from "../model/kinds.ts";
import { projectLink, command as commandLine } from "../model/links.ts";
import { type Status, isProblem } from "../model/status.ts";
import { ChangeLine, ChangeLink } from "./change.tsx";
import { Icon } from "./icon.tsx";
import { Age, Command, PERIODS } from "./page.tsx";
import { StatusLabel } from "./status.tsx";

const causesOf = (diagnosis: Diagnosis): Diagnosis[] => [diagnosis, ...diagnosis.causes.flatMap(causesOf)];
const fixesOf = ({ causes, fixes }: Diagnosis): Fix[] => [...causes.flatMap(fixesOf), ...fixes];

/** Fixes and log lines of a problem. `tri why` prints all. */
const MAX_FIXES = 2;
const MAX_LINES = 5;

interface ProblemProps {
  readonly title: ReactNode;
  readonly kind: Kind;
  readonly object: KubeObject;
  readonly status: Status;
  /** The change that has probably caused it. */
  readonly suspect?: Change | undefined;
  /** Further rows, between the cause and the fix. */
  readonly children?: ReactNode;
}

/** An object that does not work, with the cause and the fix. */
export function Problem({ title, kind, object, status, suspect, children }: ProblemProps) {
  const diagnosis = useDiagnosis(kind, object, status.label);
  const fixes = [...new Map((diagnosis ? fixesOf(diagnosis) : []).map((fix) => [fix.command, fix])).values()];
  const commands = fixes.slice(0, MAX_FIXES).map(({ description, command }) => (
    <div key={command} className="fix">
      <p>{printable(description)}</p>
      <Command text={command} />
    </div>
  ));
  return (
    <article className={`problem ${status.tone}`}>
      <div className="row">
        <h3>{title}</h3>
        <StatusLabel status={status} pill />
      </div>
      <dl>
        <dt>Cause</dt>
        <dd>
          {diagnosis === undefined && <span className="muted">Examining…</span>}
          {diagnosis &&
            causesOf(diagnosis).map(({ object: subject, message, details }, i) => (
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
        </dd>
        {children}
        {(suspect !== undefined || fixes.length > 0) && <dt>Fix</dt>}
        {suspect === undefined && fixes.length > 0 && <dd>{commands}</dd>}
        {suspect !== undefined && (
          <dd>
            {needsRollback(suspect) ? (
              <div className="fix">
                <p>Return to the previous release, with its Secrets and ConfigMaps</p>
                <Command text={commandLine("tri", "rollback", suspect.object.namespace)} />
              </div>
            ) : (
              <ChangeLink id={suspect.id} className="button primary">
                <Icon name="undo" />
                Review and undo this change
              </ChangeLink>
            )}
            {fixes.length > 0 && (
              <details>
                <summary>Other fixes</summary>
                {commands}
              </details>
            )}
          </dd>
        )}
      </dl>
    </article>
  );
}

/** Adds the latest post-mortem of a workload, and the changes that may have caused its failure. */
export function WorkloadProblem({ project, workload }: { project: ProjectView; workload: Workload }) {
  const { namespace, name } = project;
  const { kind, object, status, pods } = workload;
  const ended = usePostMortems({ namespace, ...podQueryOf([workload]), last: PERIODS["1h"] }).data?.items;
  // A failure of an earlier revision does not explain this one.
  const revisions = new Set(
    pods.flatMap((one) =>
      one.status.tone === "ok" ? [] : (one.pod.metadata.ownerReferences?.[0]?.name ?? one.pod.metadata.name),
    ),
  );
  const latest = ended?.find(({ owner, pod }) => revisions.has(owner?.name ?? pod));
  const entries = useHistory({ type: "change", namespace, system: false, limit: 200 }).data?.entries ?? [];
  const changes = entries.filter((entry) => entry.type === "change");
  const suspects = latest
    ? suspectsOf(latest, changes)
    : changes
        .filter((one) => one.object.uid === object.metadata.uid && one.verb === "update" && hasCreated(one, pods))
        .slice(0, 1);
  const title = (
    <>
      <Link to={projectLink(project)}>{name}</Link>
      {object.metadata.name !== name && ` / ${object.metadata.name}`}
    </>
  );
  return (
    <Problem {...{ title, kind, object, status }} suspect={suspects[0]}>
      {latest && (
        <>
          <dt>Last exit</dt>
          <dd>
            <p>
              <Age of={latest.finishedAt} ago />, {describeEnd(latest)}.{" "}
              <Link to={projectLink(project, "logs")} search={{ pod: latest.pod }}>
                Read the log of {latest.pod}
              </Link>
            </p>
            <Evidence of={latest} />
          </dd>
        </>
      )}
      {suspects.length > 0 && <dt>Changed</dt>}
      {suspects.slice(0, 2).map((change) => (
        <dd key={change.id}>
          <ChangeLine change={change} />
        </dd>
      ))}
    </Problem>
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
  const probes = probeFailures.slice(-2).map(({ probe, message }) => `[${probe} probe] ${message}`);
  const lines = [...lastLines.slice(-MAX_LINES), ...new Set(probes)];
  return lines.length > 0 && <pre className="excerpt">{lines.map(printable).join("\n")}</pre>;
}
