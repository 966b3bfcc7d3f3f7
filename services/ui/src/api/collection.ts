import type { KubeObject, Table } from "@trireme/api";
import { type TriremeError, errorFrom } from "@trireme/base";
import type { WatchMessage } from "@trireme/contracts";
import { type Kind, pathOf } from "../model/kinds.ts";
import { request, statusError, withQuery } from "./http.ts";
import { Store } from "./store.ts";
import { watch } from "./watches.ts";

const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";
const SLIM = "application/json;drop=metadata.managedFields";
/** A list stays live this long after its last use, so that returning to a page needs no request. */
const LINGER_MS = 60_000;
const RETRY_MS = 1000;

export interface Selection {
  readonly kind: Kind;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  /** Reads only metadata, and the columns of `kubectl get`. */
  readonly table?: boolean | undefined;
}

export type Row = KubeObject & { readonly cells: Table["rows"][number]["cells"] };

export interface Listed<T = KubeObject> {
  readonly items: readonly T[];
  readonly columns?: Table["columnDefinitions"] | undefined;
  readonly state: "loading" | "ready" | "forbidden";
  /** Why the list is out of date. It is requested again. */
  readonly error?: TriremeError | undefined;
}

/** The collections whose latest list or watch has failed. */
export const stale = new Store<ReadonlySet<Collection>>(new Set());

/** A list that a watch keeps current, while it has subscribers. */
export class Collection {
  readonly listed = new Store<Listed>({ items: [], state: "loading" });
  private readonly selection: Selection;
  private readonly isAllowed: () => Promise<boolean>;
  private objects = new Map<string, KubeObject>();
  private columns: Listed["columns"];
  private version = "";
  private users = 0;
  /** Aborted when the collection stops. */
  private running: AbortController | undefined;
  private linger: ReturnType<typeof setTimeout> | undefined;
  private isPublishing = false;

  constructor(selection: Selection, isAllowed: () => Promise<boolean>) {
    this.selection = selection;
    this.isAllowed = isAllowed;
  }

  /** Keeps the collection live until the returned function is called. `onStop` is called if that was the last use. */
  retain(onStop: () => void): () => void {
    this.users += 1;
    clearTimeout(this.linger);
    if (this.running === undefined) void this.run((this.running = new AbortController()).signal);
    return () => {
      if (--this.users > 0) return;
      this.linger = setTimeout(() => {
        this.running?.abort();
        this.running = undefined;
        onStop();
      }, LINGER_MS);
    };
  }

  private async run(signal: AbortSignal): Promise<void> {
    this.version = "";
    while (!signal.aborted) {
      try {
        if (this.version === "") {
          if (!(await this.isAllowed())) {
            this.listed.set({ items: [], state: "forbidden" });
            break;
          }
          await this.list(signal);
        }
        await this.follow(signal);
      } catch (thrown) {
        if (signal.aborted) break;
        const error = errorFrom(thrown);
        this.version = "";
        if (error.code === "Expired" || error.code === "Gone") continue;
        // NotFound: the definition of a custom resource was deleted.
        if (error.code === "Forbidden" || error.code === "NotFound") {
          this.listed.set({ items: [], state: "forbidden", error });
          break;
        }
        this.listed.set({ ...this.listed.get(), error });
        this.setStale(true);
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    this.setStale(false);
  }

  /** Pods are the longest list. The managers of workloads are needed: they identify compose projects. */
  private get isSlim(): boolean {
    return this.selection.kind.kind === "Pod";
  }

  private get query(): Record<string, string | undefined> {
    const { name } = this.selection;
    return { fieldSelector: name && `metadata.name=${name.replaceAll(/[\\,=]/g, "\\$&")}` };
  }

  private async list(signal: AbortSignal): Promise<void> {
    const { kind, namespace, table } = this.selection;
    const options = { query: this.query, accept: table ? TABLE : this.isSlim ? SLIM : undefined, signal };
    const list = await request<Table & { items?: KubeObject[] }>(pathOf(kind, namespace), options);
    this.objects = new Map(this.objectsIn(list, list.items).map((object) => [keyOf(object), object]));
    this.version = list.metadata.resourceVersion ?? "";
    this.setStale(false);
    this.publish();
  }

  /** Resolves when the server ends the watch, or the collection stops. */
  private follow(signal: AbortSignal): Promise<void> {
    const { kind, namespace, table = false } = this.selection;
    const query = { ...this.query, watch: true, allowWatchBookmarks: true };
    return new Promise<void>((resolve, reject) => {
      const stop = watch({
        format: { table, dropManagedFields: this.isSlim },
        path: () => withQuery(pathOf(kind, namespace), { ...query, resourceVersion: this.version }),
        onMessage: (message) => {
          if (message.type === "END") resolve();
          else if (message.type === "ERROR") reject(statusError(message.object));
          else this.apply(message);
        },
      });
      signal.onabort = () => resolve(stop());
    });
  }

  private apply({ type, object }: WatchMessage): void {
    const received = object as KubeObject;
    this.version = received.metadata.resourceVersion ?? this.version;
    if (type === "BOOKMARK") return;
    for (const one of this.objectsIn(object as Table, [received])) {
      this.version = one.metadata.resourceVersion ?? this.version;
      if (type === "DELETED") this.objects.delete(keyOf(one));
      else this.objects.set(keyOf(one), one);
    }
    if (this.isPublishing) return;
    this.isPublishing = true;
    // Pages derive their state from whole lists, so longer lists are published less often.
    setTimeout(() => this.publish(), 50 + this.objects.size / 10);
  }

  /** Returns the rows of a Table, or else the `objects`. Items of a list lack their kind. */
  private objectsIn(table: Table, objects: readonly KubeObject[] = []): KubeObject[] {
    const { apiVersion, kind } = this.selection.kind;
    const isTable = table.kind === "Table";
    if (isTable && table.columnDefinitions?.length > 0) this.columns = table.columnDefinitions;
    const all = isTable ? table.rows.map(({ cells, object }) => ({ ...(object as KubeObject), cells })) : objects;
    for (const { metadata } of all) {
      // The sets of fields are half of an object's memory, and no page shows them.
      for (const entry of metadata.managedFields ?? []) delete entry.fieldsV1;
    }
    return all.map((object) => Object.assign(object, { apiVersion, kind }));
  }

  private publish(): void {
    this.isPublishing = false;
    this.listed.set({ items: [...this.objects.values()], columns: this.columns, state: "ready" });
  }

  private setStale(isStale: boolean): void {
    if (stale.get().has(this) === isStale) return;
    const all = new Set(stale.get());
    if (!all.delete(this)) all.add(this);
    stale.set(all);
  }
}

const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace}/${metadata.name}`;
