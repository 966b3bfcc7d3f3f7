import { Link } from "@tanstack/react-router";
import { type ConfigMap, type Node, isNodeReady } from "@trireme/api";
import { SETTINGS_CONFIGMAP, backupNotice, clusterSettings, hasBackups, stateNotice } from "@trireme/contracts";
import { type Verdict, hasBackupAlert, safeguardWarnings, unknownVerdict, verdictOf } from "@trireme/health";
import { groupByCommand } from "@trireme/history";
import { useIncidents, useProjects, useList, useReports } from "../api/lists.ts";
import { useCluster, useHistory, useUsage } from "../api/records.ts";
import { useNow } from "../api/store.ts";
import { ProjectTable, NoProjects } from "../components/project-table.tsx";
import { Capacity } from "../components/capacity.tsx";
import { ChangeLine } from "../components/change.tsx";
import { Card, Command, Empty, Loading, Notice, Page, Problems } from "../components/page.tsx";
import { Shape } from "../components/status.tsx";
import { allocatableOf, amountsOfPod, sum } from "../model/amounts.ts";
import { type ProjectView, describeState } from "../model/projects.ts";
import { counted, printable } from "../model/format.ts";
import { quorumOf } from "../model/elections.ts";
import { CONFIGMAPS, NODES, VOLUMES } from "../model/kinds.ts";
import { type Status, healthStatus } from "../model/status.ts";
import { ActionButton } from "./recovery/actions.tsx";
import { Incidents } from "./recovery/incidents.tsx";

const MAX_PROJECTS = 10;
const MAX_CHANGES = 6;

export function OverviewPage() {
  const { items: projects, state, error } = useProjects();
  const nodes = useList(NODES).items;
  const servers = useCluster(3000).data?.servers ?? [];
  const isLoading = state === "loading";
  const { items: reports, doubt } = useReports();
  const verdict = doubt === undefined ? verdictOf(reports) : unknownVerdict(doubt);
  const quorum = servers.length > 0 ? quorumOf(servers) : undefined;
  const health =
    quorum?.tone === "failed" ? { ...quorum, label: "Unknown: the cluster has no quorum." } : bannerOf(verdict);
  const incidents = useIncidents(projects);
  // The cards then have the news, and the verdict is only their heading.
  const isBrief = incidents.length > 0 && verdict.problems.length > 0 && quorum?.tone !== "failed";
  const replicas = describeState(projects);
  const facts = [
    replicas && `${replicas}.`,
    nodes.length > 0 && `${nodes.filter(isNodeReady).length} of ${counted(nodes.length, "node")} ready.`,
    quorum?.label,
  ];
  return (
    <Page title="Overview" command={incidents.length > 0 ? "tri why -A" : "tri status"}>
      <div className={`health ${isLoading ? "idle" : health.tone}${isBrief ? " brief" : ""}`}>
        <Shape tone={isLoading ? "idle" : health.tone} />
        <p role="status" aria-label="Health">
          {isLoading ? "Reading the state of the cluster…" : health.label}
        </p>
        <p className="muted">{facts.filter(Boolean).join(" ")}</p>
      </div>
      <Incidents incidents={incidents} />
      <Problems error={error} />
      {nodes.length > 0 && !hasBackupAlert(verdict) && <MissingBackups />}
      {safeguardWarnings(verdict).map(({ fix, text }) => (
        <Notice key={`${text} ${fix}`}>
          <div className="row">
            <p className="advice">Warning: {printable(text)}.</p>
            <Command text={fix} />
          </div>
        </Notice>
      ))}
      <div className="columns">
        <div className="stack">
          <Card
            title="Projects"
            aside={projects.length > MAX_PROJECTS && <Link to="/projects">All {projects.length}</Link>}
          >
            {isLoading ? (
              <Loading />
            ) : projects.length === 0 ? (
              <NoProjects />
            ) : (
              <ProjectTable projects={projects.slice(0, MAX_PROJECTS)} />
            )}
          </Card>
        </div>
        <div className="stack">
          {nodes.length > 0 && <ClusterCapacity nodes={nodes.filter(isNodeReady)} projects={projects} />}
          <RecentChanges />
        </div>
      </div>
    </Page>
  );
}

function bannerOf({ state, summary, problems }: Verdict): Status {
  const isCritical = problems.some(({ severity }) => severity === "Critical");
  const tone = isCritical ? "failed" : state === "Unknown" ? "warning" : healthStatus(state).tone;
  return { tone, label: `${problems.length > 0 ? "Needs attention" : state}: ${printable(summary)}.` };
}

function MissingBackups() {
  const [settings] = useList(CONFIGMAPS, SETTINGS_CONFIGMAP).items as ConfigMap[];
  const volumes = useList(VOLUMES).items;
  const now = useNow(60_000);
  const notice = settings && (backupNotice(volumes, clusterSettings(settings.data), now) ?? stateNotice(settings, now));
  if (notice === undefined) return null;
  return (
    <Notice>
      <div className="row">
        <p className="advice">
          {!hasBackups(clusterSettings(settings?.data)) && <strong>Backups are off. </strong>}The {notice.message}.
        </p>
        {notice.namespace === undefined ? (
          <Command text={notice.command} />
        ) : (
          <ActionButton action={{ type: "backup", namespace: notice.namespace }} />
        )}
      </div>
    </Notice>
  );
}

function ClusterCapacity({ nodes, projects }: { nodes: readonly Node[]; projects: readonly ProjectView[] }) {
  const usage = useUsage(NODES);
  const names = new Set(nodes.map(({ metadata }) => metadata.name));
  const pods = projects
    .flatMap(({ workloads }) => workloads)
    .flatMap((one) => one.pods)
    .filter(({ pod }) => names.has(pod.spec.nodeName ?? ""));
  return (
    <Card title="Capacity" aside={<Link to="/map">By node</Link>}>
      <Capacity
        used={usage && sum([...names].flatMap((name) => usage.get(name) ?? []))}
        requested={sum(pods.map(({ pod }) => amountsOfPod(pod)))}
        total={sum(nodes.map(allocatableOf))}
      />
    </Card>
  );
}

function RecentChanges() {
  const { data, error } = useHistory({ type: "change", system: false, limit: 25 * MAX_CHANGES });
  return (
    <Card title="Recent changes" aside={<Link to="/timeline">Timeline</Link>}>
      {data === undefined && (error ? <Problems error={error} /> : <Loading />)}
      {data?.entries.length === 0 && <Empty title="Nobody has changed anything yet." />}
      <ol className="entries">
        {groupByCommand(data?.entries ?? [])
          .slice(0, MAX_CHANGES)
          .map((entry) => (
            <li key={entry.id}>
              <ChangeLine change={entry.changes[0]!} entry={entry} />
            </li>
          ))}
      </ol>
    </Card>
  );
}
