import { Link } from "@tanstack/react-router";
import type { PersistentVolume } from "@trireme/api";
import { protectingSnapshots } from "@trireme/contracts";
import { isOfControlPlane } from "@trireme/health";
import { type ReactNode, useState } from "react";
import { WithCode } from "../../components/operation.tsx";
import { Age, Checkbox } from "../../components/page.tsx";
import { WorkloadFailure } from "../../components/problem.tsx";
import { counted, printable } from "../../model/format.ts";
import { type Entry, type Incident, keyOf, labelOf } from "../../model/incidents.ts";
import { NODES } from "../../model/kinds.ts";
import { objectLink, projectLink } from "../../model/links.ts";
import { hasFailingPods, referenceTo } from "../../model/projects.ts";
import { ActionButton } from "./actions.tsx";

/** The cards that are shown until the user expands the list. Each makes requests of its own. */
const FIRST_CARDS = 4;
const MAX_CARDS = 20;
/** Of a list in a card, and of its buttons. */
const MAX_ITEMS = 6;

/** One card for each cause, with its effects and the buttons that can help. */
export function Incidents({ incidents }: { incidents: readonly Incident[] }) {
  const [showsMore, setShowsMore] = useState(false);
  return (
    <>
      {incidents.slice(0, showsMore ? MAX_CARDS : FIRST_CARDS).map((one) => (
        <IncidentCard key={keyOf(one.lead)} {...one} />
      ))}
      {incidents.length > FIRST_CARDS && (
        <Checkbox label={`Show more of the ${incidents.length} problems`} value={showsMore} onChange={setShowsMore} />
      )}
    </>
  );
}

function IncidentCard({ lead, effects, isCritical, actions }: Incident) {
  const { id, cause, project, reason, record, since, summary, suspect, workloads } = lead;
  const volumes = [lead, ...effects]
    .flatMap(({ lost }) => lost?.volumes ?? [])
    .toSorted((a, b) => savedAt(a) - savedAt(b));
  // The reason of a lost node with volumes describes its recovery, as the rows below do.
  const isLoss = Boolean(lead.lost?.volumes.length);
  const fix = fixOf(lead, actions.length > 0);
  const { problems = [], revisions = [] } = record?.status ?? {};
  const release =
    suspect ?? revisions.findLast((one) => one.outcome === "failed" && one.generation === record?.metadata.generation);
  // The reason of a failed release is only the first line of its problems, which end with the log.
  const failure = problems.map(({ message }) => printable(message)).join("\n");
  const search = workloads.length === 1 ? { workload: referenceTo(workloads[0]!) } : {};
  return (
    <article className={`card incident ${isCritical ? "failed" : "warning"}`}>
      <header>
        <h2>
          <Subject of={lead}>
            {id.startsWith("application/") ? summary : summary.replace(/^./, (one) => one.toUpperCase())}
          </Subject>{" "}
          {since && (
            <span className="muted">
              {record ? (
                <Age of={since} ago />
              ) : (
                <>
                  for <Age of={since} />
                </>
              )}
            </span>
          )}
        </h2>
        {project && (
          <Link className="button" to={projectLink(project, "logs")} search={search}>
            Logs
          </Link>
        )}
        {actions.slice(0, MAX_ITEMS).map((action) => (
          <ActionButton key={labelOf(action)} action={action} />
        ))}
      </header>
      <dl className="problem">
        <Row name="Cause">
          {failure ? <pre className="excerpt">{failure}</pre> : !isLoss && reason && <WithCode text={reason} />}
        </Row>
        {cause === undefined &&
          workloads
            .filter(hasFailingPods)
            .map((one) => <WorkloadFailure key={referenceTo(one)} workload={one} showsChange={!suspect} />)}
        <Row name={`Revision ${release?.revision}`}>
          {release && <Items of={release.changes ?? [release.cause]} show={printable} />}
        </Row>
        <Row name="Effects">{effects.length > 0 && <Items of={effects} show={(one) => <Effect of={one} />} />}</Row>
        <Row name="Volumes">{volumes.length > 0 && <Items of={volumes} show={(one) => <LostVolume of={one} />} />}</Row>
        <Row name="Fix">{fix && <WithCode text={fix} />}</Row>
      </dl>
    </article>
  );
}

/** Returns what a person has to do, unless a button does it. */
function fixOf({ id, fix, lost, project, record }: Entry, hasActions: boolean): string | undefined {
  if (record) return record.status?.problems?.[0]?.fix;
  // The fault of a machine or a repository needs a person, even if its effects have buttons.
  if (lost === undefined) return hasActions && (project || id.startsWith("backup/")) ? undefined : fix;
  const cost = lost.volumes.length > 0 ? ": its volumes then lose what was written since their last backups" : "";
  return `Start the machine if you can. Recover it only if it will not return${cost}.`;
}

function Row({ name, children }: { name: string; children: ReactNode }) {
  return (
    Boolean(children) && (
      <>
        <dt>{name}</dt>
        <dd>{children}</dd>
      </>
    )
  );
}

function Items<T>({ of, show }: { of: readonly T[]; show: (item: T) => ReactNode }) {
  return (
    <ul>
      {of.slice(0, MAX_ITEMS).map((one, i) => (
        <li key={i}>{show(one)}</li>
      ))}
      {of.length > MAX_ITEMS && <li className="muted">and {counted(of.length - MAX_ITEMS, "other")}</li>}
    </ul>
  );
}

/** Links a text to the page of the project, the node or the servers that a problem is about. */
function Subject({ of, children }: { of: Entry; children: string }) {
  const { project, record, lost } = of;
  const to =
    (project && projectLink(project, record && "releases")) ??
    (lost && objectLink(NODES, { name: lost.node })) ??
    (isOfControlPlane(of) && "/cluster");
  return to ? <Link to={to}>{printable(children)}</Link> : printable(children);
}

function Effect({ of }: { of: Entry }) {
  return (
    <>
      <Subject of={of}>{of.summary}</Subject>
      {of.reason && !of.lost && <span className="muted">: {printable(of.reason)}</span>}
    </>
  );
}

/** Returns the time of the last backup, or 0. The volumes that would lose most come first in a card. */
const savedAt = (volume: PersistentVolume): number => protectingSnapshots(volume, Date.now())[0]?.at ?? 0;

function LostVolume({ of }: { of: PersistentVolume }) {
  const { namespace, name } = of.spec.claimRef ?? {};
  const time = savedAt(of);
  return (
    <>
      {name} of {namespace}
      <span className="muted">
        :{" "}
        {time > 0 ? (
          <>
            last backup <Age of={time} ago />
          </>
        ) : (
          <strong>no backup</strong>
        )}
      </span>
    </>
  );
}
