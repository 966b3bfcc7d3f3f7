import { Link, useSearch } from "@tanstack/react-router";
import { type Project, isConditionTrue } from "@trireme/api";
import { applicationNameOf } from "@trireme/health";
import type { HistoryEntry } from "@trireme/history";
import { type ReactNode, useEffect, useState } from "react";
import { useIncidents, useList, useProjects } from "../../api/lists.ts";
import { Urls, describeSource } from "../../components/project-table.tsx";
import { ObjectEditor, deferred } from "../../components/deferred.tsx";
import { Logs } from "../../components/logs.tsx";
import { Loading, Notice, Page, Select, Tabs } from "../../components/page.tsx";
import { useRange } from "../../components/range.tsx";
import { Shell } from "../../components/shell.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { StopButtons } from "../../components/workload-actions.tsx";
import { Timeline } from "../../components/timeline.tsx";
import { affects } from "../../model/incidents.ts";
import {
  type ProjectView,
  type Workload,
  hasRollouts,
  podQueryOf,
  referenceTo,
  referencedNames,
} from "../../model/projects.ts";
import { projectLink, command, triCommand } from "../../model/links.ts";
import { PROJECTS } from "../../model/kinds.ts";
import { type Range, flagsOf, marksOf } from "../../model/range.ts";
import { Notifications } from "../notifications/channels.tsx";
import { Incidents } from "../recovery/incidents.tsx";
import { LatestRelease, Releases } from "./releases.tsx";
import { Rollout } from "./rollout.tsx";
import { Summary } from "./summary.tsx";
import { Usage } from "./usage.tsx";

const Settings = deferred(async () => (await import("./settings.tsx")).ProjectSettings);
const Volumes = deferred(async () => (await import("./volumes.tsx")).Volumes);

const TABS = [
  "Summary",
  "Logs",
  "Usage",
  "Volumes",
  "Releases",
  "Settings",
  "Timeline",
  "Notifications",
  "YAML",
  "Terminal",
];
const PARENT = { to: "/projects", label: "Projects" };
/** Each has a word in the command, and requests of its own. */
const MAX_WORKLOADS = 8;

export function ProjectPage({ namespace, name, tab = "summary" }: { namespace: string; name: string; tab?: string }) {
  const { items, state } = useProjects();
  const project = items.find((one) => one.namespace === namespace && one.name === name);
  const records = useList(PROJECTS, { namespace });
  const record = records.items.find(({ metadata }) => metadata.name === name);
  const { pod, workload = "" }: { pod?: string; workload?: string } = useSearch({ strict: false });
  const range = useRange();
  const [chosen, setChosen] = useState(workload);
  useEffect(() => void (workload && setChosen(workload)), [workload]);
  const isLoading = state === "loading" || records.state === "loading";
  if (isLoading || project === undefined) {
    return (
      <Page title={name} parent={PARENT} command={command("tri", "history", "-n", namespace)}>
        {isLoading ? <Loading /> : <Missing namespace={namespace} name={name} record={record} />}
      </Page>
    );
  }
  const candidates = project.workloads.filter(({ kind }) => tab !== "releases" || hasRollouts(kind));
  const isSingle = tab === "yaml" || tab === "terminal";
  const running = tab === "terminal" ? candidates.find(({ ready }) => ready > 0) : undefined;
  const selected =
    candidates.find((one) => referenceTo(one) === chosen) ?? (isSingle ? (running ?? candidates[0]) : undefined);
  const workloads = selected ? [selected] : candidates;
  const options = candidates.map((one) => [referenceTo(one), one.object.metadata.name] as const);
  const noun = project.source === "compose" ? "Service" : "Workload";
  const choice = candidates.length > 1 && (
    <Select
      label={noun}
      value={selected ? referenceTo(selected) : ""}
      onChange={setChosen}
      options={isSingle ? options : [["", `All ${noun.toLowerCase()}s`], ...options]}
    />
  );
  const { verb, content } = viewOf(tab, { project, record, workloads, selected, choice, pod, range });
  return (
    <Page
      title={name}
      parent={PARENT}
      status={<StatusLabel status={project.status} pill />}
      command={triCommand(verb, namespace)}
      actions={
        ["summary", "settings"].includes(tab) && <StopButtons name={`all of ${name}`} workloads={project.workloads} />
      }
      subtitle={<Subtitle of={project} />}
    >
      <Tabs
        tabs={TABS.map((label, i) => ({
          label,
          to: projectLink(project, i === 0 ? undefined : label.toLowerCase()),
        }))}
      />
      {tab === "summary" && <State project={project} record={record} projects={items} />}
      {record && ["releases", "settings"].includes(tab) && <LatestRelease record={record} />}
      {content}
    </Page>
  );
}

interface View {
  readonly project: ProjectView;
  readonly record: Project | undefined;
  /** The selected workload, or all that the tab applies to. */
  readonly workloads: readonly Workload[];
  readonly selected: Workload | undefined;
  /** The control that selects a workload. */
  readonly choice: ReactNode;
  /** The pod whose log a link has named. */
  readonly pod: string | undefined;
  readonly range: Range;
}

/** Returns the content of a tab, and the arguments with which `tri` shows the same. */
function viewOf(tab: string, view: View): { verb: readonly string[]; content: ReactNode } {
  const { project, record, workloads, selected, choice, pod, range } = view;
  const { namespace, name, source } = project;
  const releases = marksOf(project, record);
  const [first] = workloads;
  const targets = source === "compose" && !selected ? [name] : workloads.slice(0, MAX_WORKLOADS).map(referenceTo);
  switch (tab) {
    case "logs": {
      const query = { namespace, ...podQueryOf(workloads) };
      return {
        verb: ["logs", ...targets, ...flagsOf(range)],
        content: <Logs query={query} pod={pod} releases={releases} controls={choice} />,
      };
    }
    case "usage":
      return { verb: ["top"], content: <Usage {...view} /> };
    case "volumes":
      return { verb: ["volume", "ls"], content: <Volumes project={project} /> };
    case "releases":
      if (record || source === "compose")
        return { verb: ["rollback", name, "--history"], content: <Releases name={name} record={record} /> };
      return {
        verb: first ? ["rollout", "history", referenceTo(first)] : ["ps"],
        content: <Rollout workloads={workloads.slice(0, MAX_WORKLOADS)} controls={choice} />,
      };
    case "settings":
      return {
        verb: ["secret", "list"],
        content: record ? (
          <Settings record={record} />
        ) : (
          <Notice tone="idle">Only a compose project has settings.</Notice>
        ),
      };
    case "timeline": {
      const pods = { namespace, ...podQueryOf(project.workloads) };
      return {
        verb: ["history"],
        content: <Timeline query={{ namespace }} pods={pods} includes={concerns(project)} releases={releases} />,
      };
    }
    case "notifications":
      return { verb: ["notify", "list"], content: <Notifications namespace={namespace} /> };
    case "yaml":
      return {
        verb: ["get", ...targets, "-o", "yaml"],
        content: <ObjectEditor kind={first!.kind} object={first!.object} controls={choice} />,
      };
    case "terminal":
      return {
        verb: ["exec", ...targets, "sh"],
        content: <Shell namespace={namespace} pods={first!.pods.map((one) => one.pod)} controls={choice} />,
      };
    default:
      return { verb: ["ps"], content: <Summary project={project} record={record} /> };
  }
}

/** The cards that concern a project, and its latest release while that adds something to them. */
function State({ project, record, projects }: Pick<View, "project" | "record"> & { projects: readonly ProjectView[] }) {
  const incidents = useIncidents(projects).filter((one) => affects(one, project));
  const isSettled = isConditionTrue(record?.status, "Finished");
  const hasCard = incidents.some(({ lead }) => lead.id.startsWith(`release/${project.name}/`));
  // A green notice below a red card would contradict it.
  const isHidden = isSettled && (record?.status?.phase === "Succeeded" ? incidents.length > 0 : hasCard);
  return (
    <>
      <Incidents incidents={incidents} />
      {record && !isHidden && <LatestRelease record={record} />}
    </>
  );
}

function Subtitle({ of }: { of: ProjectView }) {
  return (
    <>
      <span>
        {describeSource(of)}
        {of.namespace !== of.name && `, in ${of.namespace}`}
      </span>
      <Urls of={of} limit={4} />
    </>
  );
}

function Missing({ namespace, name, record }: { namespace: string; name: string; record: Project | undefined }) {
  if (record && !record.spec.suspend && !isConditionTrue(record.status, "Released"))
    return <LatestRelease record={record} />;
  return (
    <>
      <Notice tone="idle">
        There is no project {name} in {namespace}. If it was deleted, open the deletion below to restore it.{" "}
        <Link to="/projects">All projects</Link>
      </Notice>
      <Timeline query={{ namespace }} pods={undefined} />
    </>
  );
}

/** Returns whether an entry is about a workload of the project, an object that it refers to, or one named after it. */
function concerns({ name, workloads }: ProjectView): (entry: HistoryEntry) => boolean {
  const own = [name, ...workloads.map(({ object }) => object.metadata.name)];
  const names = new Set([...own, ...workloads.flatMap((one) => Object.values(referencedNames(one)).flat())]);
  return (entry) => {
    const label = entry.type === "change" ? applicationNameOf({ name, labels: entry.labels }) : undefined;
    if (label === name || names.has(entry.object.name)) return true;
    return label === undefined && own.some((prefix) => entry.object.name.startsWith(`${prefix}-`));
  };
}
