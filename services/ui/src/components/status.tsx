import type { PodView } from "../model/projects.ts";
import { type Status, type Tone, urgencyOf } from "../model/status.ts";

/** Each tone has a shape of its own, so that colour is never the only difference. */
const SHAPES: Record<Tone, string> = {
  ok: "M6 1.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9z",
  busy: "M6 1a5 5 0 1 0 0 10A5 5 0 0 0 6 1zm0 1.5a3.5 3.5 0 0 1 0 7z",
  warning: "M6 1 11.5 10.7H.5z",
  failed: "M1.7 1.7h8.6v8.6H1.7z",
  idle: "M6 1.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM6 3a3 3 0 1 1 0 6 3 3 0 0 1 0-6z",
  ending: "M6 .8 11.2 6 6 11.2.8 6zM6 3 3 6l3 3 3-3z",
};

export function Shape({ tone }: { tone: Tone }) {
  return (
    <svg className={`shape ${tone}`} viewBox="0 0 12 12" aria-hidden="true">
      <path d={SHAPES[tone]} />
    </svg>
  );
}

export function StatusLabel({ status, pill }: { status: Status; pill?: boolean }) {
  return (
    <span className={`status ${status.tone}${pill ? " pill" : ""}`}>
      <Shape tone={status.tone} />
      {status.label}
    </span>
  );
}

const MAX_DOTS = 8;

/** The ready and wanted pods as a fraction, and the most urgent pods as shapes. */
export function PodCount({ pods, ready, wanted }: { pods: readonly PodView[]; ready: number; wanted: number }) {
  const shown = pods
    .filter(({ status }) => status.tone !== "idle")
    .toSorted((a, b) => urgencyOf(b.status) - urgencyOf(a.status))
    .slice(0, MAX_DOTS);
  return (
    <span className="pod-count">
      <span>
        {ready}/{wanted}
      </span>
      {shown.map(({ pod, status }) => (
        <Shape key={pod.metadata.uid} tone={status.tone} />
      ))}
    </span>
  );
}

/** A bar of what is used, with a mark at what is requested. The numbers must also be given as text. */
export function Meter({ used, requested, total }: { used: number | undefined; requested: number; total: number }) {
  const share = (value: number): string => `${Math.min(100, total > 0 ? (100 * value) / total : 0)}%`;
  return (
    <span className={`meter${Math.max(used ?? 0, requested) > 0.9 * total ? " high" : ""}`} aria-hidden="true">
      <span className="requested" style={{ width: share(requested) }} />
      <span className="used" style={{ width: share(used ?? 0) }} />
    </span>
  );
}
