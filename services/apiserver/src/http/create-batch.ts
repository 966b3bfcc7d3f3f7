import { statusOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { BATCH_MEDIA_TYPE, MAX_BATCH_ITEMS } from "@trireme/client";
import { type RequestAudit, objectRefOf } from "../audit/request-audit.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Target } from "../request/request.ts";
import { isComponent } from "../request/user.ts";
import { parseAnyBody } from "./body.ts";
import { encode } from "./encoding.ts";
import { type Exchange, headerOf, sendPieces } from "./exchange.ts";
import { writeOptions } from "./options.ts";

/** Whether a create has several objects. They share one in-flight seat, so only components may send them. */
export function isBatch({ caller, request }: Exchange, { resource, served = resource, subresource }: Target): boolean {
  if (headerOf(request, "content-type") !== BATCH_MEDIA_TYPE) return false;
  return isComponent(caller.actor ?? caller.user) && subresource === undefined && served.conversion === undefined;
}

/**
 * Creates the objects of a JSON array. Each is authorized, admitted, fenced, audited and committed separately.
 * Responds with a line of JSON for each: the object, or the Status of its failure.
 */
export async function createBatch(pipeline: RequestPipeline, exchange: Exchange, target: Target): Promise<void> {
  const { caller, query, request, response } = exchange;
  const options = writeOptions(query, "CreateOptions");
  const { value: items } = await parseAnyBody(await exchange.body(), "application/json", caller.user);
  if (!Array.isArray(items) || items.length > MAX_BATCH_ITEMS) {
    throw new TriremeError("BadRequest", `a batch must be an array of at most ${MAX_BATCH_ITEMS} objects`);
  }
  const audit = (verb: string): RequestAudit => {
    const nested = exchange.audit.nested(request.url ?? "/", verb);
    nested.received(verb, objectRefOf(target));
    return nested;
  };
  const create = (item: unknown): Promise<Buffer> =>
    pipeline.create({ ...caller, audit }, target, item, options).then(
      ({ object, stored }) => stored?.json ?? encode(object, "json"),
      (thrown: unknown) => encode(statusOf(thrown), "json"),
    );
  const lines = await Promise.all(items.map(create));
  await sendPieces(
    response,
    lines.flatMap((line) => [line, NEWLINE]),
    "application/jsonl",
  );
}

const NEWLINE = Buffer.from("\n");
