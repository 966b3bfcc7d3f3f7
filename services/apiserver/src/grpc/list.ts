import { TriremeError } from "@trireme/base";
import { Struct } from "@trireme/proto/google/protobuf/struct";
import type { ListRequest, ListResponse } from "@trireme/proto/trireme/api/v1/manifest";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { tokenAfter } from "../registry/lists.ts";
import type { CallContext } from "./call-handler.ts";
import { encodeStored } from "./rendering.ts";
import { targetOf } from "./targets.ts";

/** Clients accept 4 MiB by default. The rest is left for the continue token. */
const PAGE_BYTES = 4_000_000;

/** The most that protobuf adds to an item of a repeated field: its tag and its length. */
const ITEM_OVERHEAD_BYTES = 5;

/** Returns the next page of a list. It has at least one object if any remain, so that a client always advances. */
export async function listPage(
  pipeline: RequestPipeline,
  { caller, buffer, turn }: CallContext,
  request: ListRequest,
): Promise<ListResponse> {
  const { labelSelector, fieldSelector, continueToken, readable } = request;
  const limit = Number(request.limit);
  if (limit < 0) throw new TriremeError("BadRequest", `limit: Invalid value: ${limit}: must not be negative`);
  const of = await targetOf(pipeline.catalog, request.resource, request.namespace);
  const resourceVersion = continueToken === "" ? request.resourceVersion : "";
  const options = { labelSelector, fieldSelector, resourceVersion, continueToken, limit };
  const { revision, items, continueToken: rest = "" } = await pipeline.list(caller, of, options);
  const page: ListResponse = { resourceVersion: String(revision), continueToken: rest, json: [], objects: [] };
  let bytes = 0;
  for (const [i, item] of items.entries()) {
    const { json, object } = encodeStored(of, item, readable);
    // A Struct can be five times as large as its JSON, so it must be measured.
    const size = (object === undefined ? json : Struct.encode(Struct.wrap(object)).finish()).length;
    if (i > 0 && bytes + size > PAGE_BYTES) {
      page.continueToken = tokenAfter(revision, items[i - 1]!);
      break;
    }
    bytes += size + ITEM_OVERHEAD_BYTES;
    if (object === undefined) page.json.push(json);
    else page.objects.push(object);
    await turn();
  }
  buffer(bytes);
  return page;
}
