import { type Project, type ProjectRevision, isConditionTrue } from "@trireme/api";
import { DialogButton } from "../../components/action.tsx";
import { deferred } from "../../components/deferred.tsx";
import { Age, Card, Empty, Notice } from "../../components/page.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { formatUser, printable } from "../../model/format.ts";
import { PROJECTS } from "../../model/kinds.ts";
import type { Tone } from "../../model/status.ts";

const Rollback = deferred(async () => (await import("./rollback.tsx")).Rollback, null);
const TONES: Partial<Record<string, Tone>> = { Succeeded: "ok", Suspended: "idle", Failed: "failed" };

/** Shows the progress or the outcome of the latest release. */
export function LatestRelease({ record: { metadata, status = {} } }: { record: Project }) {
  const { observedGeneration, phase = "", message, problems = [] } = status;
  if (observedGeneration !== metadata.generation) return <Notice tone="busy">The release has not started yet.</Notice>;
  const details = problems.flatMap((one) => [one.message, one.fix ? `Fix: ${one.fix}` : []].flat()).join("\n");
  return (
    <Notice tone={TONES[phase] ?? (isConditionTrue(status, "Finished") ? "warning" : "busy")}>
      <p role="status">{printable(message ? `${phase}: ${message}` : phase)}</p>
      {details && <pre className="excerpt">{printable(details)}</pre>}
    </Notice>
  );
}

export function Releases({ name, record }: { name: string; record: Project | undefined }) {
  const revisions = (record?.status?.revisions ?? []).toReversed();
  if (revisions.length === 0) return <Empty title="The releases are listed from the next apply on." />;
  const action = ({ revision }: ProjectRevision) => (
    <DialogButton
      icon="undo"
      label={`Roll back ${name} to revision ${revision}`}
      needs={{ verb: "patch", kind: PROJECTS, namespace: name }}
      unless={revision === revisions[0]!.revision && "This is the latest revision."}
      dialog={(onClose) => <Rollback {...{ name, revision, onClose }} />}
    >
      Roll back
    </DialogButton>
  );
  const columns: Column<ProjectRevision>[] = [
    { name: "Revision", width: "6rem", cell: ({ revision }) => <strong>{revision}</strong> },
    { name: "Outcome", cell: ({ outcome = "unknown" }) => outcome },
    { name: "Cause", className: "optional", cell: ({ cause }) => printable(cause) },
    { name: "Author", className: "optional", cell: ({ author = "–" }) => printable(formatUser(author)) },
    { name: "Age", width: "5.5rem", className: "number optional", cell: ({ time }) => <Age of={time} /> },
    { name: "Actions", width: "8.5rem", className: "number", cell: action },
  ];
  return (
    <Card title="Releases">
      <Table label="Releases" columns={columns} rows={revisions} keyOf={({ revision }) => String(revision)} />
    </Card>
  );
}
