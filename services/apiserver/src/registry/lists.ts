import { TriremeError, hasCode } from "@trireme/base";
import type { Resource } from "@trireme/api";
import { type StoreClient, prefixEnd } from "@trireme/store-client";
import type { ListOptions, ListResult } from "../request/request.ts";
import { decodeObject } from "../storage/codec.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import { parseKey, prefixOf } from "../storage/keys.ts";
import { StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { parseRevision } from "./object-store.ts";
import { type Selection, isSelected, selectionOf } from "./selection.ts";

/** Page size, in keys, when listing from the store. */
const STORE_PAGE = 500;

/** Sentinel revision that resumes a list at the latest revision after the original has expired, as in Kubernetes. */
const NEWEST = -1;

interface Continue {
  readonly v: 1;
  /** The revision of the first page, or {@link NEWEST}. */
  readonly rv: number;
  /** Path of the last object on the previous page. */
  readonly after: string;
}

/** A page of a list at one revision. `after` is the last path of the previous page. */
type Page = [
  resource: Resource,
  prefix: string,
  selection: Selection,
  limit: number,
  revision: number,
  after: string | undefined,
];

/** Lists objects from the cache if it is recent enough, else from the store at one revision. */
export class Lists {
  private readonly store: StoreClient;
  private readonly cache: WatchCache;
  private readonly reads: ConsistentReads;

  constructor(store: StoreClient, cache: WatchCache, reads: ConsistentReads) {
    this.store = store;
    this.cache = cache;
    this.reads = reads;
  }

  async list(
    resource: Resource,
    namespace: string | undefined,
    options: ListOptions,
    selection = selectionOf(resource, options.labelSelector, options.fieldSelector),
  ): Promise<ListResult> {
    const limit = options.limit ?? 0;
    const prefix = namespace === undefined || namespace === "" ? "" : `${namespace}/`;
    if (options.continueToken !== undefined && options.continueToken !== "") {
      if ((options.resourceVersion || "0") !== "0") {
        throw new TriremeError("BadRequest", "specifying resource version is not allowed when using continue");
      }
      const { rv, after } = parseToken(options.continueToken, prefix);
      if (rv === NEWEST) return this.fromStore(resource, prefix, selection, limit, undefined, after);
      return this.atRevision(resource, prefix, selection, limit, rv, after);
    }
    if (isExact(options)) {
      const revision = parseRevision(options.resourceVersion ?? "");
      await this.reads.notOlderThan(revision);
      return this.atRevision(resource, prefix, selection, limit, revision, undefined);
    }
    if (await this.isCacheRecent(options))
      return this.fromCache(resource, prefix, selection, limit, this.cache.revision, undefined);
    return this.fromStore(resource, prefix, selection, limit, undefined, undefined);
  }

  private async isCacheRecent(options: ListOptions): Promise<boolean> {
    const requested = options.resourceVersion ?? "";
    if (requested === "") return this.reads.fresh();
    const revision = parseRevision(requested);
    if (revision > 0) await this.reads.notOlderThan(revision);
    return this.cache.synced;
  }

  /** Lists from the cache if its history reaches back to the revision. */
  private async atRevision(...page: Page): Promise<ListResult> {
    const [resource, , selection, , revision, after] = page;
    // A conversion webhook would receive all remaining objects for each page.
    if (selection.prepare !== undefined) return this.fromStore(...page);
    const isCached = (): boolean =>
      this.cache.synced && this.cache.of(resource).floor <= revision && revision <= this.cache.revision;
    // The store alone decides when a revision expires, so that all servers agree.
    if (isCached()) await this.range({ key: prefixOf(resource), revision }, after);
    return isCached() ? this.fromCache(...page) : this.fromStore(...page);
  }

  private async fromCache(...[resource, prefix, selection, limit, revision, after]: Page): Promise<ListResult> {
    let from = prefix;
    let to = prefix === "" ? undefined : prefixEnd(prefix);
    if (selection.name !== undefined && (prefix !== "" || !resource.namespaced)) {
      from = `${prefix}${selection.name}`;
      to = `${prefix}${selection.name}\0`;
    }
    if (after !== undefined && after >= from) from = `${after}\0`;
    const cache = this.cache.of(resource);
    const { label } = selection;
    const states =
      label === undefined || selection.name !== undefined || revision < cache.lastChange
        ? cache.snapshot(from, to, revision)
        : cache.withLabel(prefix, label.key, label.values, label.of).filter(({ path }) => path >= from);
    if (selection.prepare !== undefined) await selection.prepare(states);
    const items: StoredObject[] = [];
    let rest = 0;
    let last: StoredObject | undefined;
    for (const state of states) {
      if (!isSelected(selection, state)) continue;
      if (limit > 0 && items.length >= limit) {
        rest += 1;
        if (selection.matchesAll) continue;
        break;
      }
      items.push(state);
      last = state;
    }
    return toResult(revision, items, rest === 0 ? undefined : last, selection.matchesAll ? rest : undefined);
  }

  private async fromStore(
    resource: Resource,
    prefix: string,
    selection: Selection,
    limit: number,
    at: number | undefined,
    after: string | undefined,
  ): Promise<ListResult> {
    const base = prefixOf(resource);
    const rangeEnd = prefixEnd(base + prefix);
    let key = after === undefined ? base + prefix : `${base}${after}\0`;
    let revision = at;
    const items: StoredObject[] = [];
    for (;;) {
      const size = limit > 0 ? Math.min(STORE_PAGE, limit - items.length + 1) : STORE_PAGE;
      const range = { key, rangeEnd, limit: size, ...(revision === undefined ? {} : { revision }) };
      const page = await this.range(range, after);
      revision ??= page.revision;
      const states = page.kvs.map(
        (kv) => new StoredObject(parseKey(kv.key)!.path, decodeObject(kv.value, kv.modRevision), kv.modRevision),
      );
      await selection.prepare?.(states);
      for (const [i, state] of states.entries()) {
        if (!selection.matches(state.object)) continue;
        if (limit > 0 && items.length >= limit) {
          const remaining = selection.matchesAll ? page.count - i : undefined;
          return toResult(revision, items, items.at(-1), remaining);
        }
        items.push(state);
      }
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return toResult(revision, items, undefined, undefined);
      key = `${last.key}\0`;
    }
  }

  private range(request: Parameters<StoreClient["range"]>[0], after: string | undefined) {
    return this.store.range(request).catch((thrown: unknown) => {
      throw hasCode(thrown, "Expired") ? expired(thrown, after) : thrown;
    });
  }
}

/**
 * Whether a list must be served at exactly the requested revision. As in Kubernetes, a limit implies this if
 * `resourceVersionMatch` is unset.
 */
function isExact({ resourceVersion = "", resourceVersionMatch: match, limit = 0 }: ListOptions): boolean {
  return match === "Exact" || (match === undefined && limit > 0 && resourceVersion !== "" && resourceVersion !== "0");
}

/** Returns the 410 error for a list at a compacted revision. `after` is the last path of the previous page. */
function expired(cause: unknown, after: string | undefined): TriremeError {
  if (after === undefined) {
    return new TriremeError("Expired", "The resourceVersion for the provided list is too old.", { cause });
  }
  return new TriremeError(
    "Expired",
    "The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list.",
    { cause, details: { continue: encodeToken({ v: 1, rv: NEWEST, after }) } },
  );
}

function toResult(
  revision: number,
  items: readonly StoredObject[],
  last: StoredObject | undefined,
  remaining: number | undefined,
): ListResult {
  if (last === undefined) return { revision, items };
  const continueToken = tokenAfter(revision, last);
  return { revision, items, continueToken, ...(remaining === undefined ? {} : { remaining }) };
}

/** Returns the token that continues a list at `revision` after one of its objects. */
export function tokenAfter(revision: number, last: StoredObject): string {
  return encodeToken({ v: 1, rv: revision, after: last.path });
}

function encodeToken(token: Continue): string {
  return Buffer.from(JSON.stringify(token)).toString("base64url");
}

function parseToken(text: string, prefix: string): Continue {
  try {
    const token = JSON.parse(Buffer.from(text, "base64url").toString()) as Continue;
    const isOurs =
      token.v === 1 &&
      Number.isSafeInteger(token.rv) &&
      (token.rv > 0 || token.rv === NEWEST) &&
      typeof token.after === "string";
    if (isOurs && token.after.startsWith(prefix)) return token;
  } catch (thrown) {
    throw new TriremeError("BadRequest", `continue key is not valid: ${String(thrown)}`, { cause: thrown });
  }
  throw new TriremeError("BadRequest", "continue key is not valid: it belongs to another list");
}
