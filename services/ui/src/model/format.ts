import { humanDuration } from "@trireme/api";
import { projectUserOf } from "@trireme/contracts";

export function counted(count: number, noun: string, plural = `${noun}s`): string {
  return `${count.toLocaleString("en")} ${count === 1 ? noun : plural}`;
}

/** Joins up to three names, and counts the rest. */
export function listed(names: readonly string[]): string {
  const shown = names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} more`] : names;
  return [shown.slice(0, -1).join(", "), shown.at(-1)].filter(Boolean).join(" and ");
}

export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.max(0, Math.floor(Math.log2(bytes) / 10)));
  const value = bytes / 1024 ** power;
  return `${Number(value.toFixed(value < 10 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function formatCpu(millicores: number): string {
  return counted(Number((millicores / 1000).toFixed(millicores < 1000 ? 3 : 1)), "core");
}

const short = (value: number, digits: number): string =>
  value.toLocaleString("en", { maximumSignificantDigits: digits });

export const formatRate = (perSecond: number): string => `${short(perSecond, perSecond < 100 ? 2 : 3)}/s`;
export const formatMs = (ms: number): string => (ms < 1000 ? `${short(ms, 3)} ms` : `${short(ms / 1000, 2)} s`);
/** A small share is not rounded to zero. */
export const formatShare = (share: number): string => `${short(100 * share, share < 0.01 ? 1 : 2)}%`;

/** The clock of the browser may be behind that of the servers, so a time in the future has the age 0. */
export function formatAge(time: number, now: number): string {
  return humanDuration(Math.max(0, now - time));
}

const MOMENT = new Intl.DateTimeFormat([], {
  month: "short",
  day: "numeric",
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  hourCycle: "h23",
});

/** Returns the local day and time, such as `31 Jan, 23:04:11`. */
export const formatMoment = (time: number): string => (Number.isNaN(time) ? "–" : MOMENT.format(time));

/** Returns the name that `tri user add` was given, or the name of another user without its prefix. */
export function formatUser(user: string): string {
  return projectUserOf(user)?.name ?? (user.replace(/^system:serviceaccount:(kube-system:)?/, "") || "unknown");
}

// oxlint-disable no-control-regex
const COLOURS = /\u001b\[[\d;]*m/g;
const INVISIBLE = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

/** Removes colour codes, and replaces control characters and direction overrides with visible symbols. */
export function printable(text: string): string {
  return text
    .replace(/\r$/, "")
    .replaceAll(COLOURS, "")
    .replaceAll(INVISIBLE, (one) => (one < " " ? String.fromCodePoint(0x2400 + one.charCodeAt(0)) : "\ufffd"));
}
