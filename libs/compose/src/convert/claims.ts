import { HOSTNAME_LABEL } from "@trireme/api";
import type { Value } from "../value.ts";
import { type Context, type Draft, quantityOf } from "./context.ts";

const DEFAULT_SIZE = "10Gi";
const VOLUME_GROUP_LABEL = "trireme.dev/volume-group";

/** Adds a PersistentVolumeClaim and returns its size. */
export function addClaim(
  context: Context,
  name: string,
  source: Value,
  annotations: Record<string, string> = {},
): string {
  const size = source.given("x-trireme.size");
  const storage = size ? quantityOf(size) : DEFAULT_SIZE;
  const storageClassName = source.given("x-trireme.storage_class")?.text;
  const spec = { accessModes: ["ReadWriteOnce"], storageClassName, resources: { requests: { storage } } };
  context.add("PersistentVolumeClaim", name, { source }, { annotations, spec });
  return storage;
}

export const claimsOf = ({ spec }: Draft): string[] =>
  (spec.volumes ?? []).flatMap((one) => one.persistentVolumeClaim?.claimName ?? []);

/**
 * Adds pod affinity between pods that share claims, because a claim attaches to one node. On Trireme, a single shared
 * claim needs none: its volume has a node affinity.
 */
export function colocate(context: Context, isReplicated: (pod: Draft) => boolean): void {
  const left = new Set(context.owners.map(({ pod }) => pod).filter((pod) => claimsOf(pod).length > 0));
  for (const first of left) {
    const group = new Set([first]);
    for (const pod of group) {
      left.delete(pod);
      for (const other of left) if (claimsOf(other).some((claim) => claimsOf(pod).includes(claim))) group.add(other);
    }
    const claims = [...new Set([...group].flatMap(claimsOf))].toSorted();
    if (context.isPortable ? group.size === 1 && !isReplicated(first) : group.size === 1 || claims.length === 1)
      continue;
    const matchLabels = { [VOLUME_GROUP_LABEL]: claims[0]! };
    const term = { labelSelector: { matchLabels }, topologyKey: HOSTNAME_LABEL };
    for (const { labels, spec } of group) {
      Object.assign(labels, matchLabels);
      (spec.affinity ??= {}).podAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [term] };
    }
  }
}
