import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import type { ConfigMap, KubeObject, Node, Pod } from "@trireme/api";
import { qualifiedResource } from "@trireme/history";
import { type ReactNode, useState } from "react";
import type { Listed, Row } from "../../api/collection.ts";
import { useKinds } from "../../api/discovery.ts";
import { request } from "../../api/http.ts";
import { useList } from "../../api/lists.ts";
import { useNow } from "../../api/store.ts";
import { Button } from "../../components/action.tsx";
import { Age, Card, Empty, Facts, Loading, Problems } from "../../components/page.tsx";
import { PodTable } from "../../components/pod-table.tsx";
import { Explanation } from "../../components/problem.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { UsageCharts } from "../../components/usage.tsx";
import { allocatableOf, amountsOfPod } from "../../model/amounts.ts";
import { secretValues } from "../../model/editing.ts";
import { printable } from "../../model/format.ts";
import { type Kind, PODS, SECRETS, pathOf } from "../../model/kinds.ts";
import { objectLink } from "../../model/links.ts";
import { isProblem, nodeStatus, podStatus } from "../../model/status.ts";

type Condition = Partial<Record<"type" | "status" | "reason" | "message" | "lastTransitionTime", unknown>>;

/** The fields of a custom resource may have any type. */
const text = (value: unknown): string => printable(typeof value === "string" ? value : (JSON.stringify(value) ?? ""));

const CONDITIONS: readonly Column<Condition>[] = [
  { name: "Type", cell: ({ type }) => text(type) },
  { name: "Status", width: "6rem", cell: ({ status }) => text(status) },
  { name: "Reason", className: "optional", cell: ({ reason }) => text(reason) },
  {
    name: "Message",
    width: "40%",
    className: "optional",
    cell: ({ message }) => <span title={text(message)}>{text(message)}</span>,
  },
  {
    name: "Since",
    width: "5.5rem",
    className: "number",
    cell: ({ lastTransitionTime }) => <Age of={text(lastTransitionTime)} />,
  },
];

/** The columns of `kubectl get`, the conditions, and what is particular to the common kinds. */
export function Details({ kind, object, row }: { kind: Kind; object: KubeObject; row: Listed }) {
  const { metadata } = object;
  const id = qualifiedResource(kind);
  const now = useNow(10_000);
  const kinds = useKinds().data ?? [];
  const cells = (row.items[0] as Row | undefined)?.cells ?? [];
  const printed = (row.columns ?? []).flatMap(({ name }, i) =>
    name === "Name" || name === "Age" || /^(<none>)?$/.test(text(cells[i] ?? ""))
      ? []
      : [[name, text(cells[i])] as const],
  );
  const owners = metadata.ownerReferences?.map(({ apiVersion, kind: ownerKind, name, uid }) => {
    const owner = kinds.find((one) => one.apiVersion === apiVersion && one.kind === ownerKind);
    const to = owner && objectLink(owner, { name, namespace: owner.namespaced ? metadata.namespace : undefined });
    return (
      <span key={uid}>
        {ownerKind} {to ? <Link to={to}>{name}</Link> : name}
      </span>
    );
  });
  const { conditions } = (object as { status?: { conditions?: unknown } }).status ?? {};
  const status =
    id === "pods" ? podStatus(object as Pod, now) : id === "nodes" ? nodeStatus(object as Node) : undefined;
  const labels = Object.entries(metadata.labels ?? {}).map(([key, value]) => (
    <span key={key} className="tag">
      {key}={value}
    </span>
  ));
  return (
    <>
      {status && isProblem(status) && (
        <Card title="Problem">
          <div className="problem">
            <Explanation kind={kind} object={object} status={status} />
          </div>
        </Card>
      )}
      <Card title="Summary">
        <Facts
          facts={{
            ...Object.fromEntries(printed),
            Created: <Age of={metadata.creationTimestamp} ago />,
            "Owned by": owners,
            Labels: labels.length > 0 ? labels : undefined,
          }}
        />
      </Card>
      {id === "configmaps" && <Values values={Object.entries((object as ConfigMap).data ?? {})} />}
      {id === "secrets" && <Revealed secret={object}>{(secret) => <Values values={secretValues(secret)} />}</Revealed>}
      {id === "pods" && (
        <Card title="Usage in the last hour">
          <UsageCharts
            query={{ namespace: metadata.namespace, pod: metadata.name }}
            axis={{ range: "1h" }}
            marks={{ request: amountsOfPod(object as Pod), limit: amountsOfPod(object as Pod, "limits") }}
          />
        </Card>
      )}
      {id === "nodes" && <NodeDetails node={object as Node} />}
      {Array.isArray(conditions) && conditions.length > 0 && (
        <Card title="Conditions">
          <Table
            label="Conditions"
            columns={CONDITIONS}
            rows={conditions.map((one): Condition => ({ ...one }))}
            keyOf={({ type }) => text(type)}
          />
        </Card>
      )}
    </>
  );
}

function NodeDetails({ node }: { node: Node }) {
  const now = useNow(10_000);
  const pods = useList(PODS).items.filter(({ spec }) => spec.nodeName === node.metadata.name);
  return (
    <>
      <Card title="Usage in the last day">
        <UsageCharts
          query={{ node: node.metadata.name }}
          axis={{ range: "24h" }}
          marks={{ allocatable: allocatableOf(node) }}
        />
      </Card>
      <Card title="Pods">
        {pods.length === 0 ? (
          <Empty title="No pod runs on this node." />
        ) : (
          <PodTable pods={pods.map((pod) => ({ pod, status: podStatus(pod, now) }))} />
        )}
      </Card>
    </>
  );
}

function Values({ values }: { values: readonly (readonly [key: string, text: string])[] }) {
  return (
    <Card title="Data">
      {values.length === 0 && <Empty title="It has no keys with text." />}
      <dl className="values">
        {values.map(([key, value]) => (
          <div key={key}>
            <dt>{key}</dt>
            <dd>
              <pre className="excerpt">{printable(value)}</pre>
            </dd>
          </div>
        ))}
      </dl>
    </Card>
  );
}

/** Reads a Secret once the user requests it, with a `get` that the audit log records. */
export function Revealed({ secret, children }: { secret: KubeObject; children: (secret: KubeObject) => ReactNode }) {
  const { namespace, name, resourceVersion } = secret.metadata;
  const [isWanted, setWanted] = useState(false);
  const path = pathOf(SECRETS, namespace, name);
  const { data, error } = useQuery({
    queryKey: [path, resourceVersion],
    queryFn: () => request<KubeObject>(path),
    enabled: isWanted,
    staleTime: Infinity,
    gcTime: 0,
    placeholderData: keepPreviousData,
  });
  if (isWanted) return data ? children(data) : error ? <Problems error={error} /> : <Loading />;
  return (
    <div className="card">
      <Empty title="The values of this Secret are hidden">
        <p>The audit log records that you have read them.</p>
        <Button needs={{ verb: "get", kind: SECRETS, namespace, name }} onClick={() => setWanted(true)}>
          Show the values
        </Button>
      </Empty>
    </div>
  );
}
