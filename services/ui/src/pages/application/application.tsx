import { Link, useSearch } from "@tanstack/react-router";
import type { HistoryEntry } from "@trireme/history";
import { type ReactNode, useState } from "react";
import { useApplications } from "../../api/lists.ts";
import { Urls, describeSource } from "../../components/application-table.tsx";
import { ObjectEditor } from "../../components/deferred.tsx";
import { Logs } from "../../components/logs.tsx";
import { Card, Loading, Notice, Page, type Period, PeriodChoice, Select, Tabs } from "../../components/page.tsx";
import { Shell } from "../../components/shell.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { Timeline } from "../../components/timeline.tsx";
import { UsageCharts } from "../../components/usage.tsx";
import { amountsOfPod } from "../../model/amounts.ts";
import {
  type Application,
  type Workload,
  applicationNameOf,
  hasRollouts,
  podQueryOf,
  referencedNames,
} from "../../model/applications.ts";
import { applicationLink, command, triCommand } from "../../model/links.ts";
import { Rollout } from "./rollout.tsx";
import { Summary } from "./summary.tsx";

const TABS = ["Summary", "Logs", "Usage", "Rollout", "Timeline", "YAML", "Terminal"];
const PARENT = { to: "/apps", label: "Applications" };
/** Each has requests and charts of its own. */
const MAX_WORKLOADS = 8;

export function ApplicationPage({
  namespace,
  name,
  tab = "summary",
}: {
  namespace: string;
  name: string;
  tab?: string;
}) {
  const { items, state } = useApplications();
  const application = items.find((one) => one.namespace === namespace && one.name === name);
  const { pod }: { pod?: string } = useSearch({ strict: false });
  const [chosen, setChosen] = useState("");
  if (application === undefined) {
    return (
      <Page title={name} parent={PARENT} command={command("tri", "history", "-n", namespace)}>
        {state === "loading" ? <Loading /> : <Missing {...{ namespace, name }} />}
      </Page>
    );
  }
  const candidates = application.workloads.filter(({ kind }) => tab !== "rollout" || hasRollouts(kind));
  const isSingle = tab === "yaml" || tab === "terminal";
  const running = tab === "terminal" ? candidates.find(({ ready }) => ready > 0) : undefined;
  const selected =
    candidates.find((one) => referenceTo(one) === chosen) ?? (isSingle ? (running ?? candidates[0]) : undefined);
  const workloads = selected ? [selected] : candidates;
  const options = candidates.map((one) => [referenceTo(one), one.object.metadata.name] as const);
  const choice = candidates.length > 1 && (
    <Select
      label="Workload"
      value={selected ? referenceTo(selected) : ""}
      onChange={setChosen}
      options={isSingle ? options : [["", "All workloads"], ...options]}
    />
  );
  const { verb, content } = viewOf(tab, { application, workloads, selected, choice, pod });
  return (
    <Page
      title={name}
      parent={PARENT}
      status={<StatusLabel status={application.status} pill />}
      command={triCommand(verb, namespace)}
      subtitle={<Subtitle of={application} />}
    >
      <Tabs
        tabs={TABS.map((label, i) => ({
          label,
          to: applicationLink(application, i === 0 ? undefined : label.toLowerCase()),
        }))}
      />
      {content}
    </Page>
  );
}

interface View {
  readonly application: Application;
  /** The selected workload, or all that the tab applies to. */
  readonly workloads: readonly Workload[];
  readonly selected: Workload | undefined;
  /** The control that selects a workload. */
  readonly choice: ReactNode;
  /** The pod whose log a link has named. */
  readonly pod: string | undefined;
}

/** Returns the content of a tab, and the arguments with which `tri` shows the same. */
function viewOf(tab: string, view: View): { verb: readonly string[]; content: ReactNode } {
  const { application, workloads, selected, choice, pod } = view;
  const { namespace, name, source } = application;
  const [first] = workloads;
  const targets = source === "compose" && !selected ? [name] : workloads.slice(0, MAX_WORKLOADS).map(referenceTo);
  switch (tab) {
    case "logs": {
      const query = { namespace, ...podQueryOf(workloads) };
      return {
        verb: ["logs", ...targets, "--since", "24h"],
        content: <Logs query={query} pod={pod} controls={choice} />,
      };
    }
    case "usage":
      return { verb: ["top"], content: <Usage {...view} /> };
    case "rollout":
      return {
        verb: first ? ["rollout", "history", referenceTo(first)] : ["ps"],
        content: <Rollout workloads={workloads.slice(0, MAX_WORKLOADS)} controls={choice} />,
      };
    case "timeline": {
      const pods = { namespace, ...podQueryOf(application.workloads) };
      return {
        verb: ["history"],
        content: <Timeline query={{ namespace }} pods={pods} includes={concerns(application)} />,
      };
    }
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
      return { verb: ["ps"], content: <Summary application={application} /> };
  }
}

const referenceTo = ({ kind, object }: Workload): string => `${kind.kind.toLowerCase()}/${object.metadata.name}`;

function Subtitle({ of }: { of: Application }) {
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

function Missing({ namespace, name }: { namespace: string; name: string }) {
  return (
    <>
      <Notice tone="idle">
        There is no application {name} in {namespace}. If it was deleted, open the deletion below to restore it.{" "}
        <Link to="/apps">All applications</Link>
      </Notice>
      <Timeline query={{ namespace }} pods={undefined} />
    </>
  );
}

/** Returns whether an entry is about a workload of the application, an object that it refers to, or one named after it. */
function concerns({ name, workloads }: Application): (entry: HistoryEntry) => boolean {
  const own = [name, ...workloads.map(({ object }) => object.metadata.name)];
  const names = new Set([...own, ...workloads.flatMap((one) => Object.values(referencedNames(one)).flat())]);
  return (entry) => {
    const label = entry.type === "change" ? applicationNameOf({ name, labels: entry.labels }) : undefined;
    if (label === name || names.has(entry.object.name)) return true;
    return label === undefined && own.some((prefix) => entry.object.name.startsWith(`${prefix}-`));
  };
}

function Usage({ application: { namespace }, workloads, choice }: View) {
  const [period, setPeriod] = useState<Period>("1h");
  const marksOf = ({ object: { metadata }, template }: Workload) => {
    const pod = { metadata, spec: template.spec! };
    return { request: amountsOfPod(pod), limit: amountsOfPod(pod, "limits") };
  };
  return (
    <>
      <div className="toolbar">
        {choice}
        <PeriodChoice value={period} onChange={setPeriod} of={["15m", "1h", "6h", "24h"]} />
      </div>
      {workloads.slice(0, MAX_WORKLOADS).map((workload) => (
        <Card key={workload.object.metadata.uid} title={workload.object.metadata.name}>
          <UsageCharts query={{ namespace, ...podQueryOf([workload]) }} period={period} marks={marksOf(workload)} />
        </Card>
      ))}
    </>
  );
}
