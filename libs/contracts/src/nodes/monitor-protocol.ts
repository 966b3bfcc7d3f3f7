/** The UDP datagrams of a machine's monitor, in JSON. services/supervisor/DESIGN.md explains why they use no TLS. */
import { parseIpv4 } from "@trireme/api";
import { isRecord, tryParseJson } from "@trireme/base";

/** A query names at most `peers` addresses, and the monitor sends `count` pings to each. */
export const PINGS = { peers: 8, count: 10 };

const DISK_FAULTS = ["Stalled", "Full", "ReadOnly", "Failing"] as const;
export type DiskFault = (typeof DISK_FAULTS)[number];

/** What a monitor observes on its own machine. */
export interface MachineStatus {
  /** The first folder whose disk fails a synced write, relative to the data directory. */
  readonly disk?: { readonly folder: string; readonly fault: DiskFault } | undefined;
  /** The processes that should run and do not, and those that keep restarting. */
  readonly down: readonly string[];
  readonly restarting: readonly string[];
  /** Whether the pods' bridge is up. Only then does the gateway address of the pods respond to pings. */
  readonly hasPods: boolean;
  readonly isCpuStarved?: boolean;
  /** Whether the ingress proxy should run, and has not responded to the last request. */
  readonly isProxySilent?: boolean;
}

/** Requests a {@link MonitorResponse}. A repeated query sends no further pings. */
export interface MonitorQuery {
  readonly type: "query";
  /** Random, so that only the receiver can respond. */
  readonly id: string;
  readonly peers: readonly string[];
  /** The id of the query whose pings the response counts. */
  readonly previous?: string | undefined;
}

export interface MonitorResponse {
  readonly type: "response";
  readonly id: string;
  /** The machine's clock, in milliseconds since the epoch. */
  readonly time: number;
  readonly status: MachineStatus;
  /** The pongs from each peer of the query `previous`. Absent if the monitor has not received that query. */
  readonly pongs?: readonly number[] | undefined;
}

/** If a ping names an `address`, its pong reports whether the machine announces it. */
type Ping =
  | { readonly type: "ping"; readonly id: string; readonly address?: string }
  | { readonly type: "pong"; readonly id: string; readonly holds?: boolean };

/** How long a probe waits for a machine's kernel. That is enough for two SYNs. */
export const PROBE_MS = 1500;

/** Requests a probe of the kernel of the machine at `address`, and returns its result. */
type Probe =
  | { readonly type: "probe"; readonly id: string; readonly address: string }
  | { readonly type: "probed"; readonly id: string; readonly isSilent: boolean };

export type MonitorMessage = MonitorQuery | MonitorResponse | Ping | Probe;

const MAX_DATAGRAM = 1200;

/** Returns undefined for a malformed datagram. Names are restricted, since they become part of alerts. */
export function parseMonitorMessage(text: string): MonitorMessage | undefined {
  const message = text.length > MAX_DATAGRAM ? undefined : tryParseJson(text);
  if (!isRecord(message) || !isName(message["id"])) return undefined;
  return isValid(message) ? (message as unknown as MonitorMessage) : undefined;
}

function isValid({ address, isSilent, peers, pongs = [], status, time, type }: Record<string, unknown>): boolean {
  switch (type) {
    case "query":
      return isList(peers, (one) => parseIpv4(one) !== undefined) && peers.length <= PINGS.peers;
    case "response":
      return Number.isSafeInteger(time) && isList(pongs, Number.isSafeInteger) && isStatus(status);
    case "probe":
      return parseIpv4(address) !== undefined;
    case "probed":
      return typeof isSilent === "boolean";
    default:
      return type === "ping" || type === "pong";
  }
}

function isStatus(status: unknown): boolean {
  if (!isRecord(status)) return false;
  const { disk, down, hasPods, restarting } = status;
  const isDisk = isRecord(disk) && isName(disk["folder"]) && DISK_FAULTS.includes(disk["fault"] as DiskFault);
  return (disk === undefined || isDisk) && isList(down, isName) && isList(restarting, isName) && hasPods !== undefined;
}

const isName = (value: unknown): boolean => typeof value === "string" && /^[\w.-]{1,63}$/.test(value);
const isList = (value: unknown, isItem: (item: unknown) => boolean): value is unknown[] =>
  Array.isArray(value) && value.every((item) => isItem(item));
