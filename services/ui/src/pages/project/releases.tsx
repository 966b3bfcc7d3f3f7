import { type Project, type ProjectRevision, humanDuration, isConditionTrue } from "@trireme/api";
import { describeCommit } from "@trireme/release";
import { DialogButton } from "../../components/action.tsx";
import { Outcome } from "../../components/change.tsx";
import { Age, Card, Empty, Facts, Notice } from "../../components/page.tsx";
import { formatUser, printable } from "../../model/format.ts";
import { PROJECTS } from "../../model/kinds.ts";
import type { ProjectView } from "../../model/projects.ts";
import { marksOf } from "../../model/range.ts";
import type { Tone } from "../../model/status.ts";
import { Rollback } from "../recovery/actions.tsx";

const TONES: Partial<Record<string, Tone>> = { Succeeded: "ok", Recovered: "ok", Suspended: "idle", Failed: "failed" };

/** Shows the progress or the outcome of the latest release. */
export function LatestRelease({ record: { metadata, status = {} } }: { record: Project }) {
  const { observedGeneration, message, problems = [], services = [], warnings = [] } = status;
  if (observedGeneration !== metadata.generation) return <Notice tone="busy">The release has not started yet.</Notice>;
  const latest = status.revisions?.at(-1);
  const isFinished = isConditionTrue(status, "Finished");
  const phase = (status.phase ?? "").replace("Back", " back");
  const details = [
    ...warnings,
    ...problems.flatMap((one) => [one.message, one.fix ? `Fix: ${one.fix}` : []].flat()),
    ...(isFinished ? [] : services).map((one) => `${one.name}: ${one.status} (${one.ready}/${one.desired})`),
  ].join("\n");
  return (
    <Notice tone={TONES[phase] ?? (isFinished ? "warning" : "busy")}>
      <p role="status">{printable(message ? `${phase}: ${message}` : phase)}</p>
      {status.phase === "Succeeded" && latest && <Origin of={latest} />}
      {details && <pre className="excerpt">{printable(details)}</pre>}
    </Notice>
  );
}

/** Shows the commit that serves. During a release, and after one that has failed and stayed, pods may differ. */
export function LiveCommit({ project, record }: { project: ProjectView; record: Project }) {
  const { spec, status } = record;
  const latest = status?.revisions?.at(-1);
  if (spec.suspend || latest?.outcome !== "good" || !latest.commit) return null;
  const { branch, commit, commitSubject, revision } = latest;
  const last = marksOf(project, record).at(-1)!;
  if (last.restarted && status?.folders?.length) {
    const files = printable(describeCommit(last)) || "Their files";
    const folders = (
      <>
        {files}, as of the restart of {last.restarted.join(", ")} <Age of={last.time} ago />
      </>
    );
    return (
      <Card title={`Revision ${revision} is live`}>
        <Facts facts={{ "Mounted folders": folders, "Images and variables": printable(describeCommit(latest)) }} />
      </Card>
    );
  }
  return (
    <Card title={`Revision ${revision} is live`}>
      <Facts
        facts={{
          Message: commitSubject && printable(commitSubject),
          Commit: <code title={printable(commit)}>{printable(commit.slice(0, 7))}</code>,
          Branch: branch && printable(branch),
        }}
      />
    </Card>
  );
}

export function Releases({ name, record }: { name: string; record: Project | undefined }) {
  const revisions = (record?.status?.revisions ?? []).toReversed();
  if (revisions.length === 0) return <Empty title="The releases are listed from the next apply on." />;
  const latest = revisions[0]!;
  const isOffered = (one: ProjectRevision): boolean =>
    one === revisions.find(({ outcome = "good", revision }) => revision === one.revision && outcome === "good");
  const action = ({ revision, digest }: ProjectRevision) => (
    <DialogButton
      icon="undo"
      label={`Roll back ${name} to revision ${revision}`}
      needs={{ verb: "patch", kind: PROJECTS, namespace: name }}
      unless={digest === latest.digest && "The project has this version now."}
      dialog={(onClose) => <Rollback name={name} revision={revision} onClose={onClose} />}
    >
      Roll back
    </DialogButton>
  );
  return (
    <Card title="Releases">
      <ol className="entries" aria-label="Releases">
        {revisions.map((one, index) => (
          <li key={`${one.revision}/${one.generation ?? index}/${one.cause}`} className="setting release">
            <div className="entry-text">
              <span className="row">
                <strong>Revision {one.revision}</strong>
                <Outcome of={one} isRunning={one === latest && !isConditionTrue(record?.status, "Finished")} />
              </span>
              {one.commitSubject && <span>{printable(one.commitSubject)}</span>}
              <Origin of={one} />
            </div>
            <ul>
              {one.changes?.map((line) => (
                <li key={line}>{printable(line)}</li>
              ))}
            </ul>
            <span className="row">
              {one === latest ? <span className="tag">current</span> : isOffered(one) && action(one)}
            </span>
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Origin({ of }: { of: ProjectRevision }) {
  const { branch, commit, durationSeconds, time } = of;
  return (
    <span className="muted">
      {printable(describeCause(of))} · <Age of={time} ago />
      {durationSeconds !== undefined && ` · took ${humanDuration(1000 * durationSeconds)}`}
      {commit && (
        <>
          {" · commit\u00a0"}
          <code title={printable(commit)}>{printable(commit.slice(0, 7))}</code>
          {branch && ` on ${printable(branch)}`}
        </>
      )}
    </span>
  );
}

function describeCause({ author, cause, generation }: ProjectRevision): string {
  if (author !== undefined) return `${cause} by ${formatUser(author)}`;
  return generation === undefined ? cause : `automatic ${cause}`;
}
