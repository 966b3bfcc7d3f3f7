import { hash } from "node:crypto";
import { type AuditEvent, isRefusal } from "@trireme/contracts";
import { ANONYMOUS, flowOf, isComponent } from "../request/user.ts";

const ACCOUNTS = "system:serviceaccounts:";

/**
 * Returns the share that an event counts against: `CLASS.IDENTITY.PART`, which is a valid file name. Components act on
 * behalf of tenants, so they have a part for each namespace.
 */
export function shareOf({ user: { username: name, groups }, verb, objectRef, responseStatus }: AuditEvent): string {
  const hasSucceeded = (responseStatus?.code ?? Infinity) < 300;
  // A join is anonymous, but succeeds only with a valid token.
  if (name === ANONYMOUS.name) return `anonymous.all.${verb === "post" && hasSucceeded ? "joins" : "refused"}`;
  const part = isRefusal(responseStatus?.code) ? "refused" : "served";
  if (isComponent({ name, groups })) {
    const namespace = hasSucceeded ? objectRef?.namespace : undefined;
    return `component.${fileNameOf(name)}.${namespace ? fileNameOf(`in-${namespace}`) : part}`;
  }
  const { key } = flowOf({ name, groups });
  return `${key.startsWith(ACCOUNTS) ? `namespace.${key.slice(ACCOUNTS.length)}` : `user.${fileNameOf(key)}`}.${part}`;
}

/** Keeps the end of a long name, which identifies the user of a project. Distinct names stay distinct. */
function fileNameOf(name: string): string {
  const safe = name.replaceAll(/[^\w-]/g, "_").slice(-66);
  return safe === name ? name : `${safe}~${hash("sha256", name).slice(0, 16)}`;
}

export interface Charged {
  readonly share: string;
  /** Must not change while the item is in a {@link ShareTree}. */
  readonly bytes: number;
}

/**
 * Applies the rule of FairSet by bytes, and at each level of a share. So the many identities of one class cannot
 * displace another class, nor the many parts of one identity another identity.
 */
export class ShareTree<T extends Charged> {
  /** In the order of their addition. */
  readonly items = new Set<T>();
  bytes = 0;
  private readonly children = new Map<string, ShareTree<T>>();

  add(item: T, [name, ...rest] = item.share.split(".")): void {
    this.items.add(item);
    this.bytes += item.bytes;
    if (name === undefined) return;
    if (!this.children.has(name)) this.children.set(name, new ShareTree());
    this.children.get(name)!.add(item, rest);
  }

  delete(item: T, [name, ...rest] = item.share.split(".")): void {
    if (!this.items.delete(item)) return;
    this.bytes -= item.bytes;
    if (name === undefined) return;
    const child = this.children.get(name)!;
    child.delete(item, rest);
    if (child.items.size === 0) this.children.delete(name);
  }

  /** Returns the oldest item of the largest share. The tree must not be empty. */
  victim(): T {
    let largest: ShareTree<T> | undefined;
    for (const child of this.children.values()) if (child.bytes > (largest?.bytes ?? 0)) largest = child;
    return largest?.victim() ?? this.items.values().next().value!;
  }
}
