import { Link } from "@tanstack/react-router";
import type { Node } from "@trireme/api";
import { memo, useState } from "react";
import { useList } from "../../api/lists.ts";
import { useUsage } from "../../api/records.ts";
import { Button } from "../../components/action.tsx";
import { Capacity } from "../../components/capacity.tsx";
import { Empty } from "../../components/page.tsx";
import { Shape, StatusLabel } from "../../components/status.tsx";
import { filtered } from "../../components/table.tsx";
import { type Amounts, allocatableOf, amountsOfPod, sum } from "../../model/amounts.ts";
import type { ProjectView, PodView } from "../../model/projects.ts";
import { counted } from "../../model/format.ts";
import { NODES, PODS } from "../../model/kinds.ts";
import { objectLink } from "../../model/links.ts";
import { type Tone, nodeStatus, urgencyOf } from "../../model/status.ts";
import { NodeActions } from "./drain.tsx";

const MAX_TILES = 40;
const NODES_PER_PAGE = 12;

interface Placed extends PodView {
  readonly workload: string;
  readonly project: string;
}

export function Placement({ projects, filter }: { projects: readonly ProjectView[]; filter: string }) {
  const nodes = new Map(useList(NODES).items.map((node) => [node.metadata.name, node]));
  const usage = useUsage(NODES);
  const [count, setCount] = useState(NODES_PER_PAGE);
  const placed = projects
    .flatMap(({ name, workloads }) =>
      workloads.flatMap(({ object, pods }) =>
        pods.map((one): Placed => ({ ...one, workload: object.metadata.name, project: name })),
      ),
    )
    .filter(({ status }) => status.tone !== "idle");
  const byNode = (pods: readonly Placed[]) => Map.groupBy(pods, ({ pod }) => pod.spec.nodeName ?? "");
  const all = byNode(placed);
  const matching = byNode(
    filtered(
      placed,
      filter,
      ({ pod, project, status }) =>
        `${pod.metadata.namespace} ${project} ${pod.metadata.name} ${pod.spec.nodeName} ${status.label}`,
    ),
  );
  // A user of a project sees only the names of the nodes that run its pods.
  const names = [...new Set([...filtered([...nodes.keys()], filter, String), ...matching.keys()])].toSorted((a, b) =>
    a.localeCompare(b, "en", { numeric: true }),
  );
  if (names.length === 0) return <Empty title={filter ? "Nothing matches the filter." : "No pod is running."} />;
  return (
    <>
      <div className="nodes">
        {names.slice(0, count).map((name) => (
          <NodeCard
            key={name}
            name={name}
            node={nodes.get(name)}
            used={usage?.get(name)}
            all={all.get(name) ?? []}
            shown={matching.get(name) ?? []}
          />
        ))}
      </div>
      {names.length > count && (
        <div className="row">
          <Button onClick={() => setCount(count + NODES_PER_PAGE)}>Show more of {counted(names.length, "node")}</Button>
        </div>
      )}
    </>
  );
}

interface NodeProps {
  /** "" for the pods that have no node. */
  readonly name: string;
  readonly node: Node | undefined;
  readonly used: Amounts | undefined;
  readonly all: readonly Placed[];
  readonly shown: readonly Placed[];
}

function NodeCard({ name, node, used, all, shown }: NodeProps) {
  const tiles = shown
    .toSorted((a, b) => urgencyOf(b.status) - urgencyOf(a.status))
    .slice(0, MAX_TILES)
    .toSorted((a, b) => a.project.localeCompare(b.project) || a.pod.metadata.name.localeCompare(b.pod.metadata.name));
  return (
    <section className={`card node${name === "" ? " unplaced" : ""}`}>
      <div className="card-head">
        <h2>{node ? <Link to={objectLink(NODES, node.metadata)}>{name}</Link> : name || "Waiting for a node"}</h2>
        {node && <StatusLabel status={nodeStatus(node)} />}
      </div>
      {node && (
        <Capacity used={used} requested={sum(all.map(({ pod }) => amountsOfPod(pod)))} total={allocatableOf(node)} />
      )}
      <dl className="tiles">
        {[...Map.groupBy(tiles, ({ pod, project }) => `${pod.metadata.namespace}/${project}`)].map(([key, pods]) => (
          <div key={key}>
            <dt>{pods[0]!.project}</dt>
            <dd>
              {pods.map(({ pod: { metadata }, workload, status }) => (
                <Tile
                  key={metadata.uid}
                  to={objectLink(PODS, metadata)}
                  text={workload}
                  label={`${metadata.name}: ${status.label}`}
                  tone={status.tone}
                />
              ))}
            </dd>
          </div>
        ))}
      </dl>
      <div className="card-foot">
        <span className="muted">
          {tiles.length < all.length ? `${tiles.length} of ${counted(all.length, "pod")}` : counted(all.length, "pod")}
        </span>
        {node && <NodeActions node={node} />}
      </div>
    </section>
  );
}

const Tile = memo(({ to, text, label, tone }: { to: string; text: string; label: string; tone: Tone }) => (
  <Link className={`tile ${tone}`} to={to} title={label} aria-label={label}>
    <Shape tone={tone} />
    <span>{text}</span>
  </Link>
));
