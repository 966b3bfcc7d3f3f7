import type { Ipv4, Port } from "@trireme/api";
import type { Target } from "../proxy/endpoints.ts";

/** A haproxy backend's preallocated server slots. Endpoints can be assigned to slots without a reload. */
export type Slots = readonly (Target | undefined)[];

/** Server slots in the running haproxy, keyed by backend name. */
export type ServerState = ReadonlyMap<string, Slots>;

const MIN_SLOTS = 4;

/**
 * Assigns endpoints to server slots. Existing endpoints keep their slot, which preserves statistics and connections. If
 * slots run out, the count grows to the next power of two that leaves room for a rolling update.
 */
export function assignSlots(before: Slots, endpoints: readonly Target[]): Slots {
  const missing = new Map(endpoints.map((endpoint) => [keyOf(endpoint), endpoint]));
  const size = endpoints.length <= before.length ? before.length : slotsFor(endpoints.length);
  const slots = Array.from({ length: Math.max(size, MIN_SLOTS) }, (_, index) => {
    const present = before[index];
    return present !== undefined && missing.delete(keyOf(present)) ? present : undefined;
  });
  const rest = missing.values();
  return slots.map((slot) => slot ?? rest.next().value);
}

/** Returns the runtime API commands that update servers. Additions precede removals to keep backends available. */
export function serverCommands(present: ServerState, wanted: ServerState): string[] {
  const added: string[] = [];
  const removed: string[] = [];
  for (const [backend, slots] of present) {
    const next = wanted.get(backend);
    if (next === undefined) continue;
    slots.forEach((before, index) => {
      const after = next[index];
      const server = `${backend}/${serverName(index)}`;
      if (after === undefined && before !== undefined) removed.push(`set server ${server} state maint`);
      if (after === undefined || (before !== undefined && keyOf(before) === keyOf(after))) return;
      added.push(`set server ${server} addr ${after.ip} port ${after.port}`, `set server ${server} state ready`);
    });
  }
  return [...added, ...removed];
}

export function serverName(index: number): string {
  return `s${index + 1}`;
}

/** The `srv_admin_state` bits that mean a server is in maintenance mode. */
const MAINTENANCE = 0x01 | 0x02 | 0x20;

/** Parses the output of `show servers state`. */
export function parseServerState(output: string): ServerState {
  const [, header = "", ...rows] = output.trim().split("\n");
  const columns = header.replace(/^# /, "").split(" ");
  const at = (name: string): number => columns.indexOf(name);
  const [backend, address, port, state] = ["be_name", "srv_addr", "srv_port", "srv_admin_state"].map(at) as [
    number,
    number,
    number,
    number,
  ];
  const out = new Map<string, (Target | undefined)[]>();
  for (const row of rows) {
    const cells = row.split(" ");
    const name = cells[backend];
    if (name === undefined || name === "") continue;
    const slots = out.get(name) ?? [];
    out.set(name, slots);
    const isUp = (Number(cells[state]) & MAINTENANCE) === 0;
    slots.push(isUp ? { ip: cells[address] as Ipv4, port: Number(cells[port]) as Port } : undefined);
  }
  return out;
}

const keyOf = ({ ip, port }: Target): string => `${ip}:${port}`;

/** Returns the slot count for `count` endpoints, with headroom for the default `maxSurge` of 25%. */
function slotsFor(count: number): number {
  return 2 ** Math.ceil(Math.log2(count + Math.ceil(count / 4)));
}
