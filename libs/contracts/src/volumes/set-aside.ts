/**
 * The names of the folders that a node no longer serves. Each is `_set-aside/VOLUME/ID/old` in its local-path root. The
 * id is that of a request, or begins with `_`, which no request can name.
 */
import { type Node, ORPHANED_FOLDERS, SET_ASIDE, formatTime, parseTime } from "@trireme/api";

export const SET_ASIDE_FOLDER = "_set-aside";
/** The entry with the data. */
export const SET_ASIDE_DATA = "old";
/** The folders that a node reports. The others follow once these are deleted. */
export const MAX_SET_ASIDE = 50;

const PERMANENT = "_unsaved_";

/** The writes that only one node has. Times are milliseconds since 1970, by the clock of that node. */
export interface LostWrites {
  readonly node: string;
  /** 0 if it is unknown. */
  readonly from: number;
  readonly to: number;
}

/** Returns the id of a folder that only an administrator deletes. With `from`, an alert announces it. */
export function permanentId({ from, to }: { from?: number; to: number }): string {
  return PERMANENT + (from === undefined ? [to] : [from, to]).map(formatTime).join("_");
}

export const isPermanentId = (id: string): boolean => id.startsWith(PERMANENT);

/** Returns the period of a folder that an alert announces, or undefined for any other id. */
export function parseLostPeriod(id: string): Omit<LostWrites, "node"> | undefined {
  const [from, to] = isPermanentId(id) ? id.slice(PERMANENT.length).split("_").map(parseTime) : [];
  return from === undefined || to === undefined ? undefined : { from, to };
}

/** Returns the writes to a volume that a node has set aside. */
export function setAsideOn({ metadata }: Node, volume: string): LostWrites[] {
  return (metadata.annotations?.[SET_ASIDE]?.split(",", MAX_SET_ASIDE) ?? []).flatMap((entry) => {
    const [name, id = ""] = entry.split("/");
    const period = name === volume ? parseLostPeriod(id) : undefined;
    return period === undefined ? [] : { node: metadata.name, ...period };
  });
}

/** Returns the names of the folders that a node has without a volume. Drops a name that no volume can have. */
export function orphanedFoldersOn({ metadata }: Node): string[] {
  const names = metadata.annotations?.[ORPHANED_FOLDERS]?.split(",", MAX_SET_ASIDE) ?? [];
  return names.filter((name) => /^[a-z0-9][a-z0-9.-]{0,252}$/.test(name));
}
