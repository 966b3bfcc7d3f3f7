import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useVirtualizer } from "@tanstack/react-virtual";
import { LOGS_PATH, type LogLine, type LogPage, type LogQuery } from "@trireme/history";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { describeDenial, queries, useCan } from "../api/access.ts";
import { request } from "../api/http.ts";
import { logsOf } from "../api/records.ts";
import { counted, printable } from "../model/format.ts";
import { resumeTime, withLines } from "../model/log-tail.ts";
import { Button } from "./action.tsx";
import { Checkbox, Empty, Loading, PERIODS, type Period, PeriodChoice, Problems, Search, Select } from "./page.tsx";

const PAGE_LINES = 2000;
const TYPING_MS = 250;
const COLOURS = 6;

/** Reads the newest lines of a period, and then adds those that follow. */
function useLog(query: LogQuery, period: Period, enabled: boolean) {
  const queryKey = [LOGS_PATH, query, period];
  return useQuery({
    queryKey,
    queryFn: async ({ signal }): Promise<LogPage> => {
      const known = queries.getQueryData<LogPage>(queryKey);
      const since = resumeTime(known?.lines ?? []) ?? Date.now() - PERIODS[period];
      const page = await request<LogPage>(LOGS_PATH, { query: { ...query, since, limit: PAGE_LINES }, signal });
      // If more than a page was written since the last request, starting again leaves no hidden gap.
      if (known === undefined || page.truncated) return page;
      return { ...page, lines: withLines(known.lines, page.lines), truncated: known.truncated };
    },
    enabled,
    gcTime: 0,
    structuralSharing: false,
    refetchInterval: 1500,
    placeholderData: keepPreviousData,
  });
}

interface LogsProps {
  readonly query: LogQuery;
  /** The pod to show first. */
  readonly pod?: string | undefined;
  readonly controls?: ReactNode;
}

/** The merged logs of present and past pods. */
export function Logs({ query, pod: initial = "", controls }: LogsProps) {
  // The choice of a pod belongs to one query.
  const scope = JSON.stringify(query);
  const [choice, setChoice] = useState({ scope, pod: initial });
  const pod = choice.scope === scope ? choice.pod : "";
  const setPod = (name: string): void => setChoice({ scope, pod: name });
  const [period, setPeriod] = useState<Period>("24h");
  const [typed, setTyped] = useState("");
  const [include, setInclude] = useState("");
  const [follow, setFollow] = useState(true);
  useEffect(() => {
    const timer = setTimeout(() => setInclude(typed), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const isAllowed = useCan(logsOf(query.namespace));
  const { data, error } = useLog(
    { ...query, pod: pod || query.pod, include: include || undefined },
    period,
    isAllowed === true,
  );
  const { data: all = [] } = useQuery({
    queryKey: [LOGS_PATH, "pods", query, period],
    // A request of its own, since the lines may be those of one pod, and of the last seconds.
    queryFn: async ({ signal }) => {
      const since = Date.now() - PERIODS[period];
      return (await request<LogPage>(LOGS_PATH, { query: { ...query, since, limit: 1 }, signal })).pods;
    },
    enabled: isAllowed === true && query.pod === undefined,
    refetchInterval: 10_000,
    placeholderData: keepPreviousData,
  });
  if (isAllowed === false) return <Empty title={describeDenial(logsOf(query.namespace))} />;
  const pods = all.map(({ name, removedAt }) => [name, removedAt ? `${name} (removed)` : name] as const);
  return (
    <div className="stack">
      <div className="toolbar">
        <Search label="Search the logs" value={typed} onChange={setTyped} />
        {controls}
        {query.pod === undefined && (
          <Select label="Pod" value={pod} onChange={setPod} options={[["", `All pods (${pods.length})`], ...pods]} />
        )}
        <PeriodChoice value={period} onChange={setPeriod} of={["15m", "1h", "24h", "168h"]} />
        <Checkbox label="Follow" value={follow} onChange={setFollow} />
        <span className="spacer" />
        <span className="muted">
          {data && `${data.truncated ? "The newest " : ""}${counted(data.lines.length, "line")}`}
        </span>
        <Button unless={!data?.lines.length && "There are no lines."} onClick={() => download(data!.lines)}>
          Download
        </Button>
      </div>
      <Problems error={error} problems={data?.problems} />
      {data === undefined ? (
        !error && <Loading />
      ) : data.lines.length === 0 ? (
        <Empty
          title={include ? `No line of this period contains “${include}”.` : "No lines were written in this period."}
        />
      ) : (
        <Lines lines={data.lines} names={all.map(({ name }) => name)} follow={follow} setFollow={setFollow} />
      )}
    </div>
  );
}

interface LinesProps {
  readonly lines: readonly LogLine[];
  /** The pods, in the order of their colours. */
  readonly names: readonly string[];
  readonly follow: boolean;
  readonly setFollow: (follow: boolean) => void;
}

function Lines({ lines, names, follow, setFollow }: LinesProps) {
  const frame = useRef<HTMLDivElement>(null);
  const top = useRef(0);
  const list = useVirtualizer({
    count: lines.length,
    getScrollElement: () => frame.current,
    estimateSize: () => 20,
    overscan: 20,
  });
  const height = list.getTotalSize();
  useEffect(() => void (follow && frame.current!.scrollTo(0, height)), [follow, height, lines]);
  const onScroll = (): void => {
    const { scrollTop, scrollHeight, clientHeight } = frame.current!;
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 40;
    if (scrollTop < top.current && !isAtEnd) setFollow(false);
    top.current = scrollTop;
  };
  return (
    <div className="log" ref={frame} role="region" aria-label="Log lines" tabIndex={0} onScroll={onScroll}>
      <div style={{ height }}>
        {list.getVirtualItems().map(({ index, start }) => {
          const { time, pod, container, text } = lines[index]!;
          return (
            <div
              key={index}
              className="log-line"
              data-index={index}
              ref={list.measureElement}
              style={{ transform: `translateY(${start}px)` }}
            >
              <time title={time}>{new Date(time).toLocaleTimeString([], { hourCycle: "h23" })}</time>
              <span
                className={`log-pod series-${Math.max(0, names.indexOf(pod)) % COLOURS}`}
                title={`${pod}/${container}`}
              >
                {pod.replace(/-[a-z\d]{8,10}(?=-[a-z\d]{5}$)/, "")}
              </span>
              <span className={/\b(error|fatal|panic)\b/i.test(text) ? "log-text failed" : "log-text"}>
                {printable(text)}
              </span>
            </div>
          );
        })}
      </div>
    </div>
  );
}

function download(lines: readonly LogLine[]): void {
  const text = lines.map((line) => `${line.time} ${line.pod}/${line.container} ${printable(line.text)}\n`);
  const href = URL.createObjectURL(new Blob(text, { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: "logs.txt" }).click();
  URL.revokeObjectURL(href);
}
