import { formatTime } from "../values/time.ts";

/** Returns a time zone's UTC offset at the given instant, in milliseconds. */
export type OffsetAt = (instant: number) => number;

const IN_UTC: OffsetAt = () => 0;

/**
 * Returns the UTC offset function for an IANA time zone such as `Europe/Vienna`, or undefined if the zone is unknown.
 * Uses the time zone data bundled with Node.js rather than the host's.
 */
export function timeZoneOffsets(name: string): OffsetAt | undefined {
  if (name === "UTC") return IN_UTC;
  // Reject numeric offsets such as `+01:00`, which Intl would accept.
  if (!/^[A-Za-z]/.test(name)) return undefined;
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat("en-US", { timeZone: name, timeZoneName: "longOffset" });
  } catch {
    return undefined;
  }
  return (instant) => {
    const text = format.format(instant);
    const [, sign, hours = "0", minutes = "0", seconds = "0"] = /GMT([+-])(\d\d):(\d\d)(?::(\d\d))?$/.exec(text) ?? [];
    const offset = (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * 1000;
    return sign === "-" ? -offset : offset;
  };
}

/** Formats an instant in a zone's local time, such as `2026-11-22T11:00:00+01:00`. */
export function formatTimeIn(offsetAt: OffsetAt, instant: number): string {
  const offset = offsetAt(instant);
  const shown = formatTime(instant + offset);
  if (offset === 0) return shown;
  const minutes = Math.abs(Math.trunc(offset / 60_000));
  const two = (value: number): string => String(value).padStart(2, "0");
  return `${shown.slice(0, -1)}${offset < 0 ? "-" : "+"}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`;
}
