import type { Ipv4, Port } from "@trireme/api";
import type { Target } from "../proxy/endpoints.ts";

/** A haproxy backend's preallocated server slots. Endpoints can be assigned to slots without a reload. */
export type Slots = readonly (Target | undefined)[];

/** Server slots in the running haproxy, keyed by backend name. */
export type ServerState = ReadonlyMap<string, Slots>;

const MIN_SLOTS = 4;
/** For a backend that expects to grow. In a rush, its owner may raise a small maximum while requests are queued. */
const MIN_GROWING_SLOTS = 32;
/** Each backend has its own slots, so a namespace could otherwise multiply its pods by its rewritten paths. */
const MAX_NAMESPACE_SLOTS = 8192;

/**
 * Assigns endpoints to server slots. Existing endpoints keep their slot, which preserves statistics and connections. If
 * slots run out, the count grows to the next power of two that leaves room for a rolling update. There
 * is room for `expected` endpoints from the start.
 */
export function assignSlots(before: Slots, endpoints: readonly Target[], expected = 0): Slots {
  const missing = new Map(endpoints.map((endpoint) => [keyOf(endpoint), endpoint]));
  const slots = Array.from({ length: sizeOf(before, endpoints, expected) }, (_, index) => {
    const present = before[index];
    return present !== undefined && missing.delete(keyOf(present)) ? present : undefined;
  });
  const free = [...slots.keys()].filter((index) => slots[index] === undefined);
  // Haproxy would reuse the busy connections of a slot's last endpoint, so such a slot is filled last.
  const order = free.toSorted((a, b) => Number(before[a] !== undefined) - Number(before[b] !== undefined));
  const rest = missing.values();
  for (const index of order) slots[index] = rest.next().value;
  return slots;
}

/**
 * Assigns the slots of one namespace's backends. If they need too many, they get none for expected endpoints. If they
 * still do, each gets an equal share and serves a subset of its endpoints. The subsets start at different endpoints, to
 * spread the load.
 */
export function assignNamespace(
  present: ServerState,
  backends: readonly { readonly name: string; readonly endpoints: readonly Target[]; readonly expected?: number }[],
): [name: string, Slots][] {
  const before = (name: string): Slots => present.get(name) ?? [];
  const total = backends.reduce((sum, one) => sum + sizeOf(before(one.name), one.endpoints, one.expected), 0);
  if (total <= MAX_NAMESPACE_SLOTS)
    return backends.map(({ endpoints, expected, name }) => [name, assignSlots(before(name), endpoints, expected)]);
  if (backends.some(({ expected }) => expected))
    return assignNamespace(
      present,
      backends.map((one) => ({ ...one, expected: 0 })),
    );
  const share = Math.max(MIN_SLOTS, Math.floor(MAX_NAMESPACE_SLOTS / backends.length));
  return backends.map(({ endpoints, name }, index) => {
    const first = (index * share) % Math.max(1, endpoints.length);
    const rotated = [...endpoints.slice(first), ...endpoints.slice(0, first)];
    return [name, assignSlots(before(name).slice(0, share), rotated).slice(0, share)];
  });
}

function sizeOf(before: Slots, { length }: readonly Target[], expected = 0): number {
  const least = expected > 0 ? Math.max(MIN_GROWING_SLOTS, slotsFor(expected)) : MIN_SLOTS;
  return Math.max(least, length <= before.length ? before.length : slotsFor(length));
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
