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
  referencesOf,
} from "../../model/applications.ts";
import { applicationLink, command } from "../../model/links.ts";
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
  const [period, setPeriod] = useState<Period>("1h");
  if (application === undefined) {
    return (
      <Page title={name} parent={PARENT} command={command("tri", "history", "-n", namespace)}>
        {state === "loading" ? <Loading /> : <Missing {...{ namespace, name }} />}
      </Page>
    );
  }
  const candidates = application.workloads.filter(({ kind }) => tab !== "rollout" || hasRollouts(kind));
  const isSingle = tab === "yaml" || tab === "terminal";
  const selected = candidates.find((one) => referenceTo(one) === chosen) ?? (isSingle ? candidates[0] : undefined);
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
  const targets = selected
    ? [referenceTo(selected)]
    : application.source === "compose"
      ? [name]
      : workloads.slice(0, 3).map(referenceTo);
  const view = (verb: readonly string[], content: ReactNode, controls?: ReactNode) => ({
    command: command("tri", ...verb, "-n", namespace),
    content: (
      <>
        {controls && <div className="toolbar">{controls}</div>}
        {content}
      </>
    ),
  });
  const [first] = workloads;
  const views: Record<string, () => ReturnType<typeof view>> = {
    summary: () => view(["ps"], <Summary application={application} />),
    logs: () =>
      view(
        ["logs", ...targets, "--since", "24h"],
        <Logs
          key={chosen}
          query={{ namespace, ...podQueryOf(workloads) }}
          pod={chosen ? undefined : pod}
          controls={choice}
        />,
      ),
    usage: () =>
      view(
        ["top"],
        <Usage {...{ namespace, workloads, period }} />,
        <>
          {choice}
          <PeriodChoice value={period} onChange={setPeriod} of={["15m", "1h", "6h", "24h"]} />
        </>,
      ),
    rollout: () =>
      view(
        first ? ["rollout", "history", referenceTo(first)] : ["ps"],
        <Rollout workloads={workloads.slice(0, MAX_WORKLOADS)} />,
        choice,
      ),
    timeline: () =>
      view(
        ["history"],
        <Timeline
          query={{ namespace }}
          pods={{ namespace, ...podQueryOf(application.workloads) }}
          includes={concerns(application)}
        />,
      ),
    yaml: () =>
      view(
        ["get", ...targets, "-o", "yaml"],
        <ObjectEditor key={chosen} kind={first!.kind} object={first!.object} controls={choice} />,
      ),
    terminal: () =>
      view(
        ["exec", ...targets, "sh"],
        <Shell namespace={namespace} pods={first!.pods.map((one) => one.pod)} controls={choice} />,
      ),
  };
  const shown = (Object.hasOwn(views, tab) ? views[tab]! : views.summary!)();
  return (
    <Page
      title={name}
      parent={PARENT}
      status={<StatusLabel status={application.status} pill />}
      command={shown.command}
      subtitle={<Subtitle of={application} />}
    >
      <Tabs
        tabs={TABS.map((label, i) => ({
          label,
          to: applicationLink(application, i === 0 ? undefined : label.toLowerCase()),
        }))}
      />
      {shown.content}
    </Page>
  );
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
  const names = new Set([...own, ...workloads.flatMap((one) => Object.values(referencesOf(one)).flat())]);
  return (entry) => {
    const label = entry.type === "change" ? applicationNameOf({ name, labels: entry.labels }) : undefined;
    if (label === name || names.has(entry.object.name)) return true;
    return label === undefined && own.some((prefix) => entry.object.name.startsWith(`${prefix}-`));
  };
}

function Usage({
  namespace,
  workloads,
  period,
}: {
  namespace: string;
  workloads: readonly Workload[];
  period: Period;
}) {
  return workloads.slice(0, MAX_WORKLOADS).map((workload) => {
    const pod = { metadata: workload.object.metadata, spec: workload.template.spec! };
    return (
      <Card key={workload.object.metadata.uid} title={workload.object.metadata.name}>
        <UsageCharts
          query={{ namespace, ...podQueryOf([workload]) }}
          period={period}
          marks={{ request: amountsOfPod(pod), limit: amountsOfPod(pod, "limits") }}
        />
      </Card>
    );
  });
}
