import { formatTable } from "../../shared/table.ts";
import type { Span } from "./spans.ts";

const BAR_COLUMNS = 40;
/** `SPAN_KIND_INTERNAL` of OTLP. */
const INTERNAL = 1;

/** Formats a trace as a table, with one bar for each span on a common time axis. */
export function formatWaterfall(root: Span): string {
  const column = (ms: number): number =>
    Math.round(((ms - root.startMs) / Math.max(1, root.endMs - root.startMs)) * (BAR_COLUMNS - 1));
  const rows = ({ name, startMs, endMs, children }: Span, indent: string): string[][] => [
    [
      indent + name,
      `${Math.round(startMs - root.startMs)} ms`,
      `${Math.round(endMs - startMs)} ms`,
      " ".repeat(column(startMs)) + "█".repeat(Math.max(1, column(endMs) - column(startMs))),
    ],
    ...children.flatMap((child) => rows(child, `${indent}  `)),
  ];
  return formatTable([["SPAN", "START", "DURATION", ""], ...rows(root, "")]);
}

/** Returns a trace as the JSON body of an OTLP/HTTP export request. `traceId` has 32 hexadecimal digits. */
export function toOtlp(root: Span, traceId: string): object {
  const nanos = (ms: number): string => `${BigInt(Math.round(ms)) * 1_000_000n}`;
  let count = 0;
  const flatten = ({ name, startMs, endMs, children }: Span, parentSpanId?: string): object[] => {
    const spanId = (++count).toString(16).padStart(16, "0");
    const times = { startTimeUnixNano: nanos(startMs), endTimeUnixNano: nanos(endMs) };
    return [
      { traceId, spanId, parentSpanId, name, kind: INTERNAL, ...times },
      ...children.flatMap((child) => flatten(child, spanId)),
    ];
  };
  const resource = { attributes: [{ key: "service.name", value: { stringValue: "trireme" } }] };
  return { resourceSpans: [{ resource, scopeSpans: [{ scope: { name: "tri trace" }, spans: flatten(root) }] }] };
}
