import { useSearch } from "@tanstack/react-router";
import { useVirtualizer } from "@tanstack/react-virtual";
import type { ProjectRevision } from "@trireme/api";
import { type LogLine, type LogQuery, REQUEST_LOG } from "@trireme/history";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { describeDenial, useCan } from "../api/access.ts";
import { searchAgain, useLog, useLogContext, useLogPods } from "../api/logs.ts";
import { logsOf } from "../api/records.ts";
import { useNow } from "../api/store.ts";
import { counted, formatMoment, printable } from "../model/format.ts";
import { readable } from "../model/log-text.ts";
import { type Bounds, boundsOf } from "../model/range.ts";
import { Button, Modal } from "./action.tsx";
import { Checkbox, Empty, Loading, Problems, Search, Select } from "./page.tsx";
import { RangeChoice, RangeReleases, useRange } from "./range.tsx";

const TYPING_MS = 250;
/** A running search is shown if its last result is older than this, or if it has none. */
const LATE_MS = 5000;
const COLOURS = 6;

/** Like `useState`, but the value is `fallback` while `scope` differs from the scope in which it was set. */
function useScopedState<T>(scope: unknown, fallback: T, initial = fallback): [T, (value: T) => void] {
  const key = JSON.stringify(scope);
  const [state, setState] = useState({ key, value: initial });
  return [state.key === key ? state.value : fallback, (value) => setState({ key, value })];
}

/** Reads the range of the address in pages, from the newest lines to the oldest. */
function useLogPages(query: LogQuery, enabled: boolean) {
  const range = useRange();
  const [pages, setPages] = useScopedState<readonly Bounds[]>([query, range], []);
  const { data, dataUpdatedAt, error, isFetching, isPlaceholderData } = useLog(query, pages.at(-1) ?? range, enabled);
  const showOlder = (): void => {
    // Pages overlap by a millisecond, unless a whole page was written within it.
    const until = Math.min(Date.parse(data!.lines[0]!.time), (pages.at(-1)?.until ?? Infinity) - 1);
    setPages([...pages, { since: boundsOf(range, Date.now()).since, until }]);
  };
  const paging = (data?.truncated || pages.length > 0) && (
    <>
      <Button
        unless={isPlaceholderData ? "The search is running." : !data?.truncated && "This period has no older lines."}
        onClick={showOlder}
      >
        Older lines
      </Button>
      <Button
        unless={pages.length === 0 && "This period has no newer lines."}
        onClick={() => setPages(pages.slice(0, -1))}
      >
        Newer lines
      </Button>
    </>
  );
  const isLate = useNow() - dataUpdatedAt > LATE_MS;
  return { data, error, isSearching: isFetching && isLate, paging };
}

interface LogsProps {
  readonly query: LogQuery;
  /** The pod to show first. */
  readonly pod?: string | undefined;
  readonly releases?: readonly ProjectRevision[];
  readonly controls?: ReactNode;
}

/** The merged logs of present and past pods. */
export function Logs({ query, pod: initial = "", releases = [], controls }: LogsProps) {
  const range = useRange();
  const [pod, setPod] = useScopedState<string>(query, "", initial);
  const linked: { container?: string } = useSearch({ strict: false });
  const [isOfRequests, setOfRequests] = useState(linked.container === REQUEST_LOG.container);
  const [opened, setOpened] = useState<LogLine>();
  const [typed, setTyped] = useState("");
  const [include, setInclude] = useState("");
  const [follow, setFollow] = useState(true);
  useEffect(() => {
    const timer = setTimeout(() => setInclude(typed), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const isAllowed = useCan(logsOf(query.namespace));
  const source = isOfRequests ? { container: REQUEST_LOG.container } : { pod: pod || query.pod };
  const selected = { ...query, ...source, include: include || undefined };
  const { data, error, isSearching, paging } = useLogPages(selected, isAllowed === true);
  const all = useLogPods(query, range, isAllowed === true && query.pod === undefined);
  if (isAllowed === false) return <Empty title={describeDenial(logsOf(query.namespace))} />;
  const names = all.map(({ name }) => name);
  const pods = all
    .filter(({ name }) => !name.endsWith(".ingress"))
    .map(({ name, removedAt }) => [name, removedAt ? `${name} (removed)` : name] as const);
  return (
    <div className="stack">
      <div className="toolbar">
        <Search label="Search the logs" value={typed} onChange={setTyped} />
        {controls}
        {query.pod === undefined && !isOfRequests && (
          <Select label="Pod" value={pod} onChange={setPod} options={[["", `All pods (${pods.length})`], ...pods]} />
        )}
        <RangeChoice />
      </div>
      <RangeReleases releases={releases} range={range} />
      <div className="toolbar">
        {paging}
        <span className="muted">
          {isSearching
            ? "Waiting for the nodes…"
            : data && `${counted(data.lines.length, "line")}. Click a line to see its context.`}
        </span>
        <span className="spacer" />
        {query.pod === undefined && (
          <Checkbox label="Only failed and slow requests" value={isOfRequests} onChange={setOfRequests} />
        )}
        <Checkbox label="Follow" value={follow} onChange={setFollow} />
        {Boolean(error ?? data?.problems.length) && <Button onClick={searchAgain}>Search again</Button>}
        <Button unless={!data?.lines.length && "There are no lines."} onClick={() => download(data!.lines)}>
          Download
        </Button>
      </div>
      <Problems error={error} problems={data?.problems} />
      {data === undefined ? (
        !error && <Loading />
      ) : data.lines.length === 0 ? (
        <Empty title={describeAbsence(selected)} />
      ) : (
        <Lines lines={data.lines} names={names} follow={follow} setFollow={setFollow} onOpen={setOpened} />
      )}
      {opened && (
        <Context line={opened} query={query} names={names} releases={releases} onClose={() => setOpened(undefined)} />
      )}
    </div>
  );
}

function describeAbsence({ container, include }: LogQuery): string {
  if (include) return `No line of this period contains “${include}”.`;
  return `No ${container === REQUEST_LOG.container ? "failed or slow requests were logged" : "lines were written"} in this period.`;
}

interface LinesProps {
  readonly lines: readonly LogLine[];
  /** The pods, in the order of their colours. */
  readonly names: readonly string[];
  readonly follow: boolean;
  readonly setFollow: (follow: boolean) => void;
  readonly onOpen: (line: LogLine) => void;
}

function Lines({ lines, names, follow, setFollow, onOpen }: LinesProps) {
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
        {list.getVirtualItems().map(({ index, start }) => (
          <div
            key={index}
            className="log-row"
            data-index={index}
            ref={list.measureElement}
            style={{ transform: `translateY(${start}px)` }}
          >
            <Line line={lines[index]!} names={names} onOpen={onOpen} />
          </div>
        ))}
      </div>
    </div>
  );
}

function Line({ line, names, onOpen }: { line: LogLine; names: LinesProps["names"]; onOpen?: LinesProps["onOpen"] }) {
  const { pod, container } = line;
  const text = printable(readable(line.text));
  const time = <time title={line.time}>{formatMoment(Date.parse(line.time))}</time>;
  // A click also ends the selection of text.
  const onClick = () => getSelection()?.type !== "Range" && onOpen?.(line);
  return (
    <div className="log-line" onClick={onClick}>
      {onOpen ? (
        <button type="button" aria-haspopup="dialog" onClick={() => onOpen(line)}>
          {time}
        </button>
      ) : (
        time
      )}
      <span className={`log-pod series-${Math.max(0, names.indexOf(pod)) % COLOURS}`} title={`${pod}/${container}`}>
        {pod.replace(/-[a-z\d]{8,10}(?=-[a-z\d]{5}$)/, "")}
      </span>
      <span
        className={
          /^failed request:|(error|exception)\b|\b(fatal|panic)\b/i.test(text) ? "log-text failed" : "log-text"
        }
      >
        {text}
      </span>
    </div>
  );
}

interface ContextProps extends Pick<LinesProps, "names"> {
  readonly line: LogLine;
  /** Selects all pods of the page. */
  readonly query: LogQuery;
  readonly releases: readonly ProjectRevision[];
  readonly onClose: () => void;
}

const reveal = (element: HTMLElement | null): void => element?.scrollIntoView({ block: "center" });

/** The lines around a line, regardless of the search and the range. */
function Context({ line, query, names, releases, onClose }: ContextProps) {
  // The cause of a failed request is in the lines of the pods.
  const [hasAll, setAll] = useState(line.container === REQUEST_LOG.container);
  const { data, error } = useLogContext(hasAll ? query : { ...query, pod: line.pod, container: line.container }, line);
  const time = Date.parse(line.time);
  const render = (lines: readonly LogLine[]) => lines.map((one, at) => <Line key={at} line={one} names={names} />);
  return (
    <Modal wide title={`The log around ${formatMoment(time)}`} onClose={onClose}>
      <div className="modal-body">
        <RangeReleases releases={releases} range={{ since: time, until: time }} />
        <Problems error={error} problems={data?.problems} />
        <div className="log log-context" role="region" aria-label="Context" tabIndex={0}>
          {data === undefined ? (
            !error && <Loading />
          ) : (
            <>
              {render(data.before)}
              <div aria-current="true" ref={reveal}>
                {render([line])}
              </div>
              {render(data.after)}
            </>
          )}
        </div>
        {readable(line.text) !== line.text && (
          <details>
            <summary>The line as JSON</summary>
            <code className="log-text">{printable(line.text)}</code>
          </details>
        )}
      </div>
      <div className="modal-foot">
        <Checkbox label="Lines of all containers" value={hasAll} onChange={setAll} />
      </div>
    </Modal>
  );
}

function download(lines: readonly LogLine[]): void {
  const text = lines.map((line) => `${line.time} ${line.pod}/${line.container} ${printable(line.text)}\n`);
  const href = URL.createObjectURL(new Blob(text, { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: "logs.txt" }).click();
  URL.revokeObjectURL(href);
}
