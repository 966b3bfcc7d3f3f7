import { parseJson } from "@trireme/base";
import { errorFromResponse, errorFromStatus } from "./status-error.ts";
import type { RawResponse } from "./types.ts";

/** The media type of a create with several objects, which the apiserver accepts from its components. */
export const BATCH_MEDIA_TYPE = "application/vnd.trireme.batch+json";
export const MAX_BATCH_ITEMS = 16;

/** Larger objects are sent alone, which keeps a batch below the limit of a request body. */
const MAX_ITEM_CHARACTERS = 32 * 1024;

/** Sends a POST request. */
type Post = (body: string, contentType: string) => Promise<RawResponse>;

interface Item extends PromiseWithResolvers<unknown> {
  readonly body: string;
}

/** Combines the creates of one event loop iteration. A request costs both sides about as much as its object. */
export class CreateBatcher {
  private readonly open = new Map<string, Item[]>();

  /**
   * Resolves to the created object, or rejects with the error of the object or of its request. Creates with the same
   * `key` must have equivalent `post` functions.
   */
  create(key: string, object: object, post: Post): Promise<unknown> {
    const item = { body: JSON.stringify(object), ...Promise.withResolvers() };
    const batch = this.open.get(key);
    if (item.body.length > MAX_ITEM_CHARACTERS) void send([item], post);
    else if (batch !== undefined && batch.length < MAX_BATCH_ITEMS) batch.push(item);
    else {
      const items = [item];
      this.open.set(key, items);
      setImmediate(() => {
        if (this.open.get(key) === items) this.open.delete(key);
        void send(items, post);
      });
    }
    return item.promise;
  }
}

/** Settles all items. Never rejects. */
async function send(items: readonly Item[], post: Post): Promise<void> {
  const isBatch = items.length > 1;
  const bodies = items.map(({ body }) => body).join();
  try {
    const { status, body } = await (isBatch ? post(`[${bodies}]`, BATCH_MEDIA_TYPE) : post(bodies, "application/json"));
    // The server has no batches for this kind. It has created nothing.
    if (isBatch && status === 415) return items.forEach((item) => void send([item], post));
    if (status >= 400) throw errorFromResponse(status, body);
    const lines = isBatch ? body.toString().split("\n") : [body.toString()];
    for (const [i, { resolve, reject }] of items.entries()) {
      const result = parseJson(lines[i] ?? "") as { readonly kind?: string; readonly status?: unknown };
      if (result.kind === "Status" && result.status === "Failure") reject(errorFromStatus(result, 500));
      else resolve(result);
    }
  } catch (thrown) {
    for (const { reject } of items) reject(thrown);
  }
}
