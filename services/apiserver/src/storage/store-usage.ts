import { HEALTHREPORTS } from "@trireme/api";
import type { StoreUser } from "@trireme/contracts";
import { CREDENTIALS, type ParsedKey, resourceId } from "./keys.ts";

/** Resources that the cluster writes for itself, and that no user can delete. */
const UNCOUNTED: ReadonlySet<string> = new Set([CREDENTIALS, HEALTHREPORTS].map(resourceId));

/** The bytes of the cached objects, as `sizeOf` counts them. */
export class StoreUsage {
  /** By namespace ("" for none) and resource ID. */
  private readonly bytes = new Map<string, Map<string, number>>();

  /** A negative number subtracts. */
  add({ resourceId: id, path }: ParsedKey, bytes: number): void {
    if (bytes === 0 || UNCOUNTED.has(id)) return;
    const namespace = path.slice(0, Math.max(0, path.indexOf("/")));
    const resources = this.bytes.get(namespace) ?? new Map<string, number>();
    const sum = (resources.get(id) ?? 0) + bytes;
    if (sum === 0) resources.delete(id);
    else resources.set(id, sum);
    if (resources.size === 0) this.bytes.delete(namespace);
    else this.bytes.set(namespace, resources);
  }

  clear(): void {
    this.bytes.clear();
  }

  bytesIn(namespace: string): number {
    return [...(this.bytes.get(namespace)?.values() ?? [])].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Returns the `count` largest pairs of resource and namespace, the largest first. */
  largest(count: number): StoreUser[] {
    const all = [...this.bytes].flatMap(([namespace, resources]) =>
      Array.from(resources, ([id, bytes]) => {
        const [group, name] = id.split("/") as [string, string];
        return { resource: group === "core" ? name : `${name}.${group}`, namespace, bytes };
      }),
    );
    return all.sort((a, b) => b.bytes - a.bytes).slice(0, count);
  }
}
