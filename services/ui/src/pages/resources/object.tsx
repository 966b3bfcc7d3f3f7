import { Link } from "@tanstack/react-router";
import type { KubeObject, Node, Pod } from "@trireme/api";
import { qualifiedResource } from "@trireme/history";
import type { ReactNode } from "react";
import { describeDenial } from "../../api/access.ts";
import { request } from "../../api/http.ts";
import { useProjects, useList } from "../../api/lists.ts";
import { useNow } from "../../api/store.ts";
import { Confirm, DialogButton } from "../../components/action.tsx";
import { ObjectEditor } from "../../components/deferred.tsx";
import { Logs } from "../../components/logs.tsx";
import { Empty, Loading, Notice, Page, Tabs } from "../../components/page.tsx";
import { Shell } from "../../components/shell.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { useRange } from "../../components/range.tsx";
import { Timeline } from "../../components/timeline.tsx";
import { WorkloadActions } from "../../components/workload-actions.tsx";
import { type Kind, pathOf } from "../../model/kinds.ts";
import {
  NO_NAMESPACE,
  projectLink,
  command,
  inNamespace,
  listLink,
  objectLink,
  triCommand,
} from "../../model/links.ts";
import { flagsOf } from "../../model/range.ts";
import { nodeStatus, podStatus } from "../../model/status.ts";
import { NodeActions } from "../map/drain.tsx";
import { Details, Revealed } from "./details.tsx";
import { WithKind } from "./list.tsx";

interface Address {
  readonly namespace: string | undefined;
  readonly name: string;
  readonly tab?: string | undefined;
}

export function ObjectPage({ id, namespace, ...rest }: Address & { id: string }) {
  return (
    <WithKind id={id}>
      {(kind) => <ObjectView kind={kind} namespace={namespace === NO_NAMESPACE ? undefined : namespace} {...rest} />}
    </WithKind>
  );
}

function ObjectView({ kind, namespace, name, tab = "summary" }: Address & { kind: Kind }) {
  const id = qualifiedResource(kind);
  const isSecret = id === "secrets";
  const row = useList(kind, { namespace, name, table: true });
  // Of a Secret, only the metadata is watched.
  const [object] = useList(kind, { namespace, name, table: isSecret }).items;
  const now = useNow(10_000);
  const range = useRange();
  const isMissing = row.state === "ready" && row.items.length === 0;
  const present = (content: (object: KubeObject) => ReactNode): ReactNode =>
    object ? content(object) : !isMissing && <Loading />;
  const editor = (one: KubeObject): ReactNode => <ObjectEditor kind={kind} object={one} />;
  const timeline = (
    <Timeline query={{ namespace, resource: id, name }} pods={id === "pods" ? { namespace, pod: name } : undefined} />
  );
  const target = `${id}/${name}`;
  const tabs: (readonly [label: string, verb: readonly string[], content: ReactNode] | false)[] = [
    [
      "Summary",
      ["describe", target],
      isMissing ? timeline : present((one) => <Details kind={kind} row={row} object={one} />),
    ],
    id === "pods" && ["Logs", ["logs", target, ...flagsOf(range)], <Logs query={{ namespace, pod: name }} />],
    ["Timeline", ["history", target], timeline],
    [
      "YAML",
      ["get", target, "-o", "yaml"],
      present((one) => (isSecret ? <Revealed secret={one}>{editor}</Revealed> : editor(one))),
    ],
    id === "pods" && [
      "Terminal",
      ["exec", target, "sh"],
      present((one) => <Shell namespace={namespace!} pods={[one as Pod]} />),
    ],
  ];
  const shown = tabs.filter((one) => one !== false);
  const [, verb, content] = shown.find(([label]) => label.toLowerCase() === tab) ?? shown[0]!;
  const status =
    object && (id === "pods" ? podStatus(object as Pod, now) : id === "nodes" ? nodeStatus(object as Node) : undefined);
  const link = objectLink(kind, { namespace, name });
  return (
    <Page
      title={name}
      parent={{ to: listLink(kind), label: kind.kind }}
      status={status && <StatusLabel status={status} pill />}
      subtitle={namespace && <Origin namespace={namespace} object={object} />}
      command={triCommand(verb, namespace)}
      actions={object && <Actions kind={kind} object={object} />}
    >
      {isMissing && (
        <Notice tone="idle">This {kind.kind} does not exist now. What is kept of its past is below.</Notice>
      )}
      <Tabs tabs={shown.map(([label], i) => ({ label, to: i === 0 ? link : `${link}/${label.toLowerCase()}` }))} />
      {row.state === "forbidden" ? <Empty title={describeDenial({ verb: "list", kind, namespace })} /> : content}
    </Page>
  );
}

function Origin({ namespace, object }: { namespace: string; object: KubeObject | undefined }) {
  const isIt = ({ metadata }: KubeObject): boolean => metadata.uid === object?.metadata.uid;
  const project = useProjects().items.find(
    (one) =>
      one.namespace === namespace &&
      one.workloads.some((workload) => isIt(workload.object) || workload.pods.some(({ pod }) => isIt(pod))),
  );
  return (
    <span>
      In the namespace {namespace}
      {project && (
        <>
          , part of <Link to={projectLink(project)}>{project.name}</Link>
        </>
      )}
    </span>
  );
}

function Actions({ kind, object }: { kind: Kind; object: KubeObject }) {
  const { namespace, name, uid, deletionTimestamp } = object.metadata;
  const remove = async (): Promise<string> => {
    await request(pathOf(kind, namespace, name), {
      method: "DELETE",
      body: { preconditions: { uid }, propagationPolicy: "Background" },
    });
    return `${kind.kind} ${name} is deleted.`;
  };
  const isReplaced = object.metadata.ownerReferences?.some(({ controller }) => controller);
  return (
    <>
      {qualifiedResource(kind) === "nodes" ? (
        <NodeActions node={object as Node} />
      ) : (
        <WorkloadActions kind={kind} object={object} />
      )}
      <DialogButton
        icon="delete"
        needs={{ verb: "delete", kind, namespace, name }}
        unless={
          qualifiedResource(kind) === "nodes"
            ? `Use tri node remove ${name}, which also revokes its credentials.`
            : deletionTimestamp !== undefined && "It is already being deleted."
        }
        dialog={(onClose) => (
          <Confirm
            danger
            title={`Delete ${kind.kind} ${name}`}
            verb="Delete"
            command={command("tri", "delete", `${qualifiedResource(kind)}/${name}`, ...inNamespace(namespace))}
            run={remove}
            onClose={onClose}
          >
            <p>
              {isReplaced
                ? "Its controller may create a replacement."
                : "This also deletes the objects that depend on it. The timeline shows what an undo can bring back."}
            </p>
          </Confirm>
        )}
      >
        Delete
      </DialogButton>
    </>
  );
}
