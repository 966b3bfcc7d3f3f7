/**
 * Keeps a client with one pod: by a cookie, or else by its address. Haproxy's own hashes depend on the slots, which
 * differ between nodes, so a map assigns buckets of addresses to pods, and pods to this node's slots.
 */
import { hash } from "node:crypto";
import { CLIENT } from "./client.ts";
import { type Slots, serverName } from "./slots.ts";

export const STICKY_MAP = "sticky.map";
/** Each is an entry of the map. It also limits the pods that receive new clients. */
const BUCKETS = 64;

const idOf = (text: string): string => hash("sha256", text).slice(0, 12);
/** Stands for a backend, whose name may have 1,400 characters. A tenant cannot find a collision of this length. */
const keyOf = (backend: string): string => hash("sha256", backend).slice(0, 24);

/** Returns a backend's entries of the map. With rendezvous hashing, a change moves only the buckets of that pod. */
export function stickyEntries(backend: string, slots: Slots): string[] {
  const pods = slots
    .flatMap((slot, index) => {
      if (slot === undefined) return [];
      const id = idOf(`${slot.ip}:${slot.port}`);
      // One byte for each bucket.
      return { id, server: serverName(index), scores: hash("sha512", id, "buffer") };
    })
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  if (pods.length === 0) return [];
  const key = keyOf(backend);
  const buckets = Array.from({ length: BUCKETS }, (_, bucket) => {
    const { id } = pods.reduce((best, pod) => (pod.scores[bucket]! > best.scores[bucket]! ? pod : best));
    return `${bucket}/${key} ${id}`;
  });
  return [...pods.map(({ id, server }) => `${id}@${key} ${server}`), ...buckets];
}

/** Renders the rules of a backend. Each Service has its own cookie, since several may share a host. */
export function stickyRules(backend: string, service = ""): string[] {
  const cookie = `tri-${idOf(service)}`;
  const key = keyOf(backend);
  const toServer = `concat(@${key}),map_str(${STICKY_MAP})`;
  const byAddress = `${CLIENT},crc32(1),mod(${BUCKETS}),concat(/${key}),map_str(${STICKY_MAP})`;
  const hasServer = "{ var(txn.server) -m found }";
  const isAssigned = "{ var(txn.assigned) -m found }";
  return [
    `  http-request set-var(txn.server) req.cook(${cookie}),${toServer}`,
    `  http-request set-var(txn.assigned) ${byAddress} unless ${hasServer}`,
    `  http-request set-var(txn.server) var(txn.assigned),${toServer} if ${isAssigned}`,
    `  http-response add-header Set-Cookie "${cookie}=%[var(txn.assigned)]; Path=/; HttpOnly" if ${isAssigned}`,
    // A shared cache would send all its clients to one pod.
    `  http-response add-header Cache-Control private if ${isAssigned}`,
    `  use-server %[var(txn.server)] if ${hasServer}`,
  ];
}
