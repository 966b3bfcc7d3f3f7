import { useNavigate, useSearch } from "@tanstack/react-router";
import type { ProjectRevision } from "@trireme/api";
import { useId, useState } from "react";
import { formatMoment, printable } from "../model/format.ts";
import {
  type Mark,
  PERIODS,
  type Period,
  type Range,
  boundsOf,
  parseRange,
  releasesIn,
  searchOf,
} from "../model/range.ts";
import { Button, DialogButton, Modal } from "./action.tsx";

/** Returns the range of time in the page's address. */
export function useRange(): Range {
  return parseRange(useSearch({ strict: false }));
}

export function RangeChoice() {
  const name = useId();
  const navigate = useNavigate();
  const range = useRange();
  const choose = (next: Range): void => {
    const search = (current: object) => ({
      ...Object.fromEntries(Object.entries(current).filter(([key]) => key !== "until")),
      ...searchOf(next),
    });
    void navigate({ to: ".", search, resetScroll: false });
  };
  return (
    <>
      <div className="segments" role="radiogroup" aria-label="Period">
        {(Object.keys(PERIODS) as Period[]).map((period) => (
          <label key={period}>
            <input type="radio" name={name} checked={period === range} onChange={() => choose(period)} />
            {period}
          </label>
        ))}
      </div>
      <DialogButton dialog={(close) => <RangeDialog range={range} onChange={choose} onClose={close} />}>
        {typeof range === "string" ? "Go to a time…" : `${formatMoment(range.since)} – ${formatMoment(range.until)}`}
      </DialogButton>
    </>
  );
}

/** Returns the value of a `datetime-local` input. */
function localTime(time: number): string {
  return new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

interface RangeDialogProps {
  readonly range: Range;
  readonly onChange: (range: Range) => void;
  readonly onClose: () => void;
}

function RangeDialog({ range, onChange, onClose }: RangeDialogProps) {
  const bounds = boundsOf(range, Date.now());
  const [since, setSince] = useState(localTime(bounds.since));
  const [until, setUntil] = useState(localTime(bounds.until ?? Date.now()));
  const lengthMs = Date.parse(until) - Date.parse(since);
  const isValid = lengthMs > 0 && lengthMs <= PERIODS["7d"];
  return (
    <Modal title="Go to a time" onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          onChange(parseRange({ since, until }));
          onClose();
        }}
      >
        <div className="row">
          <label>
            From <input type="datetime-local" value={since} onChange={(event) => setSince(event.target.value)} />
          </label>
          <label>
            Until <input type="datetime-local" value={until} onChange={(event) => setUntil(event.target.value)} />
          </label>
        </div>
        <div className="modal-foot">
          <Button variant="primary" unless={!isValid && "The end must be after the start, by at most seven days."}>
            Show
          </Button>
          <Button onClick={onClose}>Cancel</Button>
        </div>
      </form>
    </Modal>
  );
}

/** Lists the releases of a range with their commits, starting with the last release before it. */
export function RangeReleases({ releases, range }: { releases: readonly ProjectRevision[]; range: Range }) {
  const shown = releasesIn(releases, range, Date.now());
  if (shown.length === 0) return undefined;
  return (
    <ol className="range-releases" aria-label="Releases of this time">
      {shown.map((release, index) => (
        <li key={index}>
          <Release of={release} />
        </li>
      ))}
    </ol>
  );
}

export function Release({ of }: { of: Mark }) {
  const { commit, commitSubject = "", failedRequests, outcome, restarted, revision, rollback, time } = of;
  const subject = restarted ? `Restart of ${restarted.join(", ")} in revision` : "Revision";
  return (
    <>
      <strong>
        {rollback ? "Rollback to revision" : subject} {revision}
      </strong>{" "}
      {commit && <code title={printable(commit)}>{printable(commit.slice(0, 7))}</code>} {printable(commitSubject)}{" "}
      <span className="muted">
        {restarted ? "restarted" : "released"} {formatMoment(Date.parse(time))}
        {failedRequests && ", failed requests"}
        {outcome !== undefined && outcome !== "good" && `, ${outcome}`}
      </span>
    </>
  );
}
