import { readFileSync } from "node:fs";
import type { Namespace } from "@trireme/api";
import { ignoringSync, pollUntil, tryParseJson } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { type Tenancy, tenancyOf } from "@trireme/contracts";
import { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

const POLL_MS = 20;
/** How long the cache of namespaces may lag behind that of pods. */
const CATCH_UP_MS = 15_000;

export interface TenantsOptions {
  readonly namespaces: Pick<Informer<Namespace>, "get" | "hasSynced" | "list" | "onChange" | "synced">;
  readonly pods: { readonly hasSynced: boolean };
  readonly file: string;
  readonly log: Logger;
}

export type TenantSource = Pick<Tenants, "of" | "onChange" | "resolve">;

export const NO_TENANTS: TenantSource = { of: () => undefined, onChange() {}, resolve: async () => undefined };

/** The tenancy of each namespace. A copy on disk keeps the budgets of pods that restart without an apiserver. */
export class Tenants {
  private readonly options: TenantsOptions;
  private readonly file: StateFile;
  private readonly listeners: (() => void)[] = [];
  private text: string;
  private known: ReadonlyMap<string, Tenancy>;

  constructor(options: TenantsOptions) {
    this.options = options;
    this.file = new StateFile(options.file);
    this.text = ignoringSync("ENOENT", () => readFileSync(options.file, "utf8")) ?? "[]";
    this.known = new Map(tryParseJson(this.text) as [string, Tenancy][] | undefined);
    options.namespaces.onChange(() => this.update());
    void options.namespaces.synced.then(() => this.update());
  }

  /** Returns undefined for a namespace of no tenant, and for one that is not cached yet. */
  of(namespace: string): Tenancy | undefined {
    return this.known.get(namespace);
  }

  /** Like {@link of}, but waits for the namespace of a new pod. Throws Timeout. */
  async resolve(name: string): Promise<Tenancy | undefined> {
    const { namespaces, pods } = this.options;
    const isCached = (): boolean => (namespaces.hasSynced ? namespaces.get("", name) !== undefined : !pods.hasSynced);
    const message = `the namespace ${name} has not reached this node`;
    await pollUntil(isCached, { intervalMs: POLL_MS, timeoutMs: CATCH_UP_MS, message });
    return namespaces.hasSynced ? tenancyOf(name, (one) => namespaces.get("", one)) : this.of(name);
  }

  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  private update(): void {
    const { log, namespaces } = this.options;
    if (!namespaces.hasSynced) return;
    const entries = namespaces.list().flatMap(({ metadata: { name } }): [string, Tenancy][] => {
      const tenancy = tenancyOf(name, (one) => namespaces.get("", one));
      return tenancy === undefined ? [] : [[name, tenancy]];
    });
    const text = JSON.stringify(entries);
    if (text === this.text) return;
    this.text = text;
    this.known = new Map(entries);
    this.file.save(text).catch((err: unknown) => log.warn("failed to cache tenants", { err }));
    for (const listener of this.listeners) listener();
  }
}
