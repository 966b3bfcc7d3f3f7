import {
  type Deployment,
  type WorkloadRevision,
  controllerOf,
  revisionsAmong,
  rollbackPatch,
  rolloutState,
} from "@trireme/api";
import type { ReactNode } from "react";
import { patch } from "../../api/http.ts";
import { useList } from "../../api/lists.ts";
import { Confirm, DialogButton } from "../../components/action.tsx";
import { Diff } from "../../components/deferred.tsx";
import { Age, Card, Empty, Loading } from "../../components/page.tsx";
import { PodCount, StatusLabel } from "../../components/status.tsx";
import { type Column, Table } from "../../components/table.tsx";
import type { Workload } from "../../model/projects.ts";
import { mergePatch } from "../../model/editing.ts";
import { DEPLOYMENTS, REPLICASETS, REVISIONS, pathOf } from "../../model/kinds.ts";
import { command } from "../../model/links.ts";
import { imagesOf } from "./summary.tsx";

export function Rollout({ workloads, controls }: { workloads: readonly Workload[]; controls: ReactNode }) {
  if (workloads.length === 0) return <Empty title="Jobs and single pods have no rollouts." />;
  return (
    <>
      {controls && <div className="toolbar">{controls}</div>}
      {workloads.map((workload) => (
        <Revisions key={workload.object.metadata.uid} workload={workload} />
      ))}
    </>
  );
}

function Revisions({ workload }: { workload: Workload }) {
  const { kind, object, status, template } = workload;
  const { items, state } = useList(kind === DEPLOYMENTS ? REPLICASETS : REVISIONS, {
    namespace: object.metadata.namespace,
  });
  const isCurrent = (revision: WorkloadRevision): boolean => mergePatch(revision.template, template) === undefined;
  const columns: Column<WorkloadRevision>[] = [
    { name: "Revision", width: "6rem", cell: ({ number }) => <strong>{String(number)}</strong> },
    { name: "Pods", cell: (revision) => <RevisionPods workload={workload} revision={revision} /> },
    { name: "Image", className: "optional", cell: (revision) => <code>{imagesOf(revision.template)}</code> },
    { name: "Cause", className: "optional", cell: ({ cause }) => cause ?? <span className="muted">–</span> },
    {
      name: "Age",
      width: "5.5rem",
      className: "number optional",
      cell: (revision) => <Age of={revision.object.metadata.creationTimestamp} />,
    },
    {
      name: "Actions",
      width: "8.5rem",
      className: "number",
      cell: (revision) =>
        isCurrent(revision) ? (
          <span className="tag">Current</span>
        ) : (
          <Rollback workload={workload} revision={revision} />
        ),
    },
  ];
  const progress = rolloutState(kind.kind, object);
  return (
    <Card
      title={object.metadata.name}
      aside={<StatusLabel status={{ ...status, label: progress ? `${status.label}: ${progress}` : status.label }} />}
    >
      {state === "loading" ? (
        <Loading />
      ) : (
        <Table
          label={`Revisions of ${object.metadata.name}`}
          columns={columns}
          rows={revisionsAmong(items, object).toReversed()}
          keyOf={(one) => one.object.metadata.name}
        />
      )}
    </Card>
  );
}

interface RevisionProps {
  readonly workload: Workload;
  readonly revision: WorkloadRevision;
}

function RevisionPods({ workload, revision }: RevisionProps) {
  const { name } = revision.object.metadata;
  const pods = workload.pods.filter(({ pod }) => {
    const hash = pod.metadata.labels?.["controller-revision-hash"];
    return hash === undefined ? controllerOf(pod)?.name === name : name.endsWith(hash);
  });
  if (pods.length === 0) return <span className="muted">–</span>;
  return <PodCount pods={pods} ready={pods.filter(({ status }) => status.tone === "ok").length} wanted={pods.length} />;
}

function Rollback({ workload: { kind, object, template }, revision }: RevisionProps) {
  const { namespace, name } = object.metadata;
  const run = async (): Promise<string> => {
    await patch(pathOf(kind, namespace, name), rollbackPatch(object, revision));
    return `${name} is returning to revision ${revision.number}.`;
  };
  const text = command(
    "tri",
    "rollout",
    "undo",
    `${kind.kind.toLowerCase()}/${name}`,
    `--to-revision=${revision.number}`,
    "-n",
    namespace,
  );
  return (
    <DialogButton
      icon="undo"
      label={`Roll back ${name} to revision ${revision.number}`}
      needs={{ verb: "patch", kind, namespace }}
      unless={(object as Deployment).spec.paused === true && "Its rollout is paused."}
      dialog={(onClose) => (
        <Confirm
          wide
          title={`Roll back ${name} to revision ${revision.number}`}
          verb="Roll back"
          command={text}
          run={run}
          onClose={onClose}
        >
          <Diff label="Changes of the pod template" before={template} after={revision.template} />
        </Confirm>
      )}
    >
      Roll back
    </DialogButton>
  );
}
