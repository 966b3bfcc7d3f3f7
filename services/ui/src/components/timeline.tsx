import { Link, useNavigate } from "@tanstack/react-router";
import type { Project, ProjectRevision } from "@trireme/api";
import {
  type Change,
  type CommandEntry,
  type EventEntry,
  type HistoryEntry,
  type HistoryQuery,
  type PodQuery,
  type PostMortem,
  describeEntry,
  groupByCommand,
  qualifiedResource,
} from "@trireme/history";
import { type ReactNode, useState } from "react";
import { useList } from "../api/lists.ts";
import { useHistory, usePostMortems } from "../api/records.ts";
import { useNow } from "../api/store.ts";
import { isScaling, messageOf, notableOf, subjectOf } from "../model/events.ts";
import { formatMoment, formatUser, printable } from "../model/format.ts";
import { PODS, PROJECTS, REPORTS } from "../model/kinds.ts";
import { objectLink } from "../model/links.ts";
import { PERIODS, type Range } from "../model/range.ts";
import type { Tone } from "../model/status.ts";
import { Button } from "./action.tsx";
import { ChangeLine } from "./change.tsx";
import { Age, Checkbox, Empty, Loading, Problems, Search } from "./page.tsx";
import { Evidence, describeEnd } from "./problem.tsx";
import { RangeChoice, RangeReleases, useRange } from "./range.tsx";
import { Shape } from "./status.tsx";
import { filtered } from "./table.tsx";

type Item =
  | EventEntry
  | (Change & { readonly entry: CommandEntry })
  | (PostMortem & { readonly type: "end"; readonly id: string; readonly time: number });

/** Entries of each type that are read. The period and the filters narrow them. */
const LIMIT = 1000;
const PAGE = 50;

interface TimelineProps {
  readonly query: Pick<HistoryQuery, "namespace" | "resource" | "name">;
  /** The pods whose post-mortems are shown. */
  readonly pods: PodQuery | undefined;
  readonly includes?: (entry: HistoryEntry) => boolean;
  readonly releases?: readonly ProjectRevision[];
  /** Further controls. */
  readonly children?: ReactNode;
}

/** Changes, alerts, events and post-mortems on one axis, and as a list. */
export function Timeline({ query, pods, includes = () => true, releases = [], children }: TimelineProps) {
  const range = useRange();
  const [filter, setFilter] = useState("");
  const [routine, setRoutine] = useState(false);
  const [count, setCount] = useState(PAGE);
  const changes = useHistory({ ...query, type: "change", system: routine, range, limit: LIMIT });
  const events = useHistory({ ...query, type: "event", range, limit: LIMIT });
  // A request of its own, so that routine events do not displace alerts.
  const alerts = useHistory({ resource: qualifiedResource(REPORTS), ...query, type: "event", range, limit: LIMIT });
  const ends = usePostMortems(pods && { ...pods, range }).data;
  const projects = useList(PROJECTS).items;
  const entries = [changes, events].flatMap(({ data }) => data?.entries ?? []).filter(includes);
  const allEvents = entries.filter((entry) => entry.type === "event").filter((event) => !isAlert(event));
  const all: Item[] = [
    ...groupByCommand(entries).map((entry) => ({ ...entry.changes[0]!, id: entry.id, entry })),
    ...(routine ? allEvents : notableOf(allEvents)),
    ...(alerts.data?.entries ?? []).filter((entry) => entry.type === "event").filter(isAlert),
    ...(ends?.items ?? []).map((end) => ({
      ...end,
      type: "end" as const,
      time: end.finishedAt,
      id: `${end.pod}/${end.container}/${end.startedAt}/${end.finishedAt}`,
    })),
  ];
  const items = filtered(all, filter, (item) => textOf(item, projects)).toSorted((a, b) => b.time - a.time);
  const groups = [...Map.groupBy(items, groupOf).values()];
  return (
    <div className="stack">
      <div className="toolbar">
        <Search label="Filter the timeline" value={filter} onChange={setFilter} />
        {children}
        <RangeChoice />
        <Checkbox label="Routine events and changes by controllers" value={routine} onChange={setRoutine} />
      </div>
      <RangeReleases releases={releases} range={range} />
      <Problems
        error={changes.error ?? events.error ?? alerts.error}
        problems={[...(changes.data?.problems ?? []), ...(ends?.problems ?? [])]}
      />
      {changes.isPending ? (
        <Loading />
      ) : items.length === 0 ? (
        <Empty title={filter ? "Nothing matches the filter." : "Nothing has happened in this period."} />
      ) : (
        <div className="card">
          <Axis items={items} range={range} />
          <ol className="entries" aria-label="Timeline">
            {groups.slice(0, count).map((group) => (
              <li key={group.at(-1)!.id}>
                <Line item={group[0]!} times={group.length} projects={projects} />
              </li>
            ))}
          </ol>
        </div>
      )}
      <div className="row">
        {groups.length > count && <Button onClick={() => setCount(count + 2 * PAGE)}>Show older entries</Button>}
        {(changes.data?.continue ?? events.data?.continue) !== undefined && (
          <span className="muted">Only the newest {LIMIT.toLocaleString("en")} changes and events are read.</span>
        )}
      </div>
    </div>
  );
}

/** Whether an item is the start or the end of an alert. */
const isAlert = (item: Item): boolean => item.type === "event" && item.object.kind === REPORTS.kind;

function laneOf(item: Item): keyof typeof LANES {
  if (item.type !== "event") return item.type;
  return isAlert(item) ? "alert" : isScaling(item) ? "scaling" : "event";
}

function textOf(item: Item, projects: readonly Project[]): string {
  if (item.type === "end") return `${item.namespace} ${item.pod} ${describeEnd(item)} ${item.lastLines.join(" ")}`;
  const about = ({ object }: HistoryEntry): string => `${object.namespace} ${object.kind} ${object.name}`;
  if (item.type === "event") return `${about(item)} ${item.reason} ${item.message}`;
  const changes = item.entry.changes.map((one) => `${about(one)} ${one.verb}d ${one.fields.join(" ")}`);
  return `${item.user} ${item.entry.name} ${describeEntry(item.entry, projects).text} ${changes.join(" ")}`;
}

/** Repeated failures and events share one line. */
function groupOf(item: Item): string {
  if (item.type === "change" || ["alert", "scaling"].includes(laneOf(item))) return item.id;
  return item.type === "end"
    ? `${item.namespace}/${item.pod}/${describeEnd(item)}`
    : `${item.object.uid}/${item.reason}/${item.message}`;
}

function toneOf(item: Item): Tone {
  if (item.type !== "event") return item.type === "end" ? "failed" : "ok";
  if (item.severity === "Warning") return "warning";
  return isAlert(item) ? "ok" : isScaling(item) ? "busy" : "idle";
}

function Line({ item, times, projects }: { item: Item; times: number; projects: readonly Project[] }) {
  if (item.type === "change") return <ChangeLine change={item} entry={item.entry} />;
  const repeats = times > 1 && <span className="tag">{times} times</span>;
  return (
    <div className="entry">
      <span className={`entry-mark ${toneOf(item)}`}>
        <Shape tone={toneOf(item)} />
      </span>
      {item.type === "end" ? (
        <div className="entry-text">
          <span>
            <Link to={`${objectLink(PODS, { namespace: item.namespace, name: item.pod })}/logs`}>
              Pod <strong>{item.pod}</strong>
            </Link>
            : {describeEnd(item)} {repeats}
          </span>
          <Evidence of={item} />
        </div>
      ) : isAlert(item) ? (
        <div className="entry-text">
          <span>
            <strong>{item.severity === "Warning" ? "Alert" : "Resolved"}</strong>: {printable(item.message)}
          </span>
          <span className="muted">
            {item.object.namespace} · {formatMoment(item.time)}
          </span>
        </div>
      ) : isScaling(item) ? (
        <div className="entry-text">
          <span>
            The autoscaler scaled <strong>{item.object.name}</strong>
          </span>
          <span className="muted">{printable(item.message)}</span>
        </div>
      ) : (
        <div className="entry-text">
          <span>
            <strong>{subjectOf(item, projects)}</strong>: {printable(item.reason)} {repeats}
          </span>
          <span className="muted">{printable(messageOf(item, projects))}</span>
        </div>
      )}
      <Age of={item.time} ago />
    </div>
  );
}

const LANES = { change: "Changes", scaling: "Scaling", alert: "Alerts", end: "Failures", event: "Events" } as const;
/** The positions on a lane. Each shows its most recent item. */
const SLOTS = 160;

/** A picture of the list below it, which has the same items for the keyboard and for screen readers. */
function Axis({ items, range }: { items: readonly Item[]; range: Range }) {
  const navigate = useNavigate();
  const now = useNow(5000);
  const isPeriod = typeof range === "string";
  const end = Math.max(isPeriod ? now + 5000 : range.until, items[0]!.time);
  const start = Math.min(items.at(-1)!.time, isPeriod ? end - 60_000 : range.since);
  const slotOf = ({ time }: Item): number => Math.round((SLOTS * (time - start)) / (end - start));
  const format = (time: number): string =>
    new Date(time).toLocaleString([], {
      hour: "2-digit",
      minute: "2-digit",
      hourCycle: "h23",
      ...(end - start < 600_000 && { second: "2-digit" }),
      ...(now - start > PERIODS["24h"] && { weekday: "short" }),
    });
  return (
    <div className="axis" aria-hidden="true">
      {Object.entries(LANES).map(([type, name]) => (
        <div key={type} className="lane">
          <span>{name}</span>
          <div>
            {[
              ...Map.groupBy(
                items.filter((item) => laneOf(item) === type),
                slotOf,
              ),
            ].map(([slot, [item]]) => (
              <span
                key={slot}
                className={type}
                style={{ left: `${(100 * slot) / SLOTS}%` }}
                title={
                  item!.type === "change"
                    ? `${formatUser(item!.user)}: ${item!.verb} ${item!.object.name}`
                    : item!.type === "end"
                      ? item!.pod
                      : item!.reason
                }
                onClick={() =>
                  type === "change" &&
                  void navigate({
                    to: ".",
                    search: (search: object) => ({ ...search, change: item!.id }),
                    resetScroll: false,
                  })
                }
              >
                <Shape tone={toneOf(item!)} />
              </span>
            ))}
          </div>
        </div>
      ))}
      <div className="ticks">
        {[0, 1, 2, 3].map((i) => (
          <span key={i}>{format(start + ((end - start) * i) / 4)}</span>
        ))}
        <span>{isPeriod ? "now" : format(end)}</span>
      </div>
    </div>
  );
}
