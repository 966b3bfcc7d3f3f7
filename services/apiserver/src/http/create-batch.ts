import { HTTP_STATUS, statusOf } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { BATCH_MEDIA_TYPE, MAX_BATCH_ITEMS } from "@trireme/client";
import type { Logger } from "@trireme/telemetry";
import { type RequestAudit, objectRefOf } from "../audit/request-audit.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Target } from "../request/request.ts";
import { isComponent } from "../request/user.ts";
import { parseAnyBody } from "./body.ts";
import { encode } from "./encoding.ts";
import { type Exchange, headerOf, sendPieces } from "./exchange.ts";
import { writeOptions } from "./options.ts";
import type { RequestInfo } from "./request-info.ts";

/** Whether a create has several objects. This is not part of the Kubernetes API, so it is for components only. */
export function isBatch({ caller, request }: Exchange, { resource, subresource }: RequestInfo): boolean {
  if (headerOf(request, "content-type") !== BATCH_MEDIA_TYPE) return false;
  return isComponent(caller.actor ?? caller.user) && subresource === undefined && resource.conversion === undefined;
}

/**
 * Creates the objects of a JSON array. Each is authorized, admitted, fenced, audited and committed separately.
 * Responds with a line of JSON for each: the object, or the Status of its failure. The request holds one seat;
 * `takeSeats` adds those of the other objects, or throws TooManyRequests. Returns each object's status code.
 */
export async function createBatch(
  { pipeline, log }: { readonly pipeline: RequestPipeline; readonly log: Logger },
  exchange: Exchange,
  target: Target,
  takeSeats: (count: number) => void,
): Promise<number[]> {
  const { caller, query, request, response } = exchange;
  const options = writeOptions(query, "CreateOptions");
  const { value: items } = await parseAnyBody(await exchange.body(), "application/json", caller.user);
  if (!Array.isArray(items) || items.length > MAX_BATCH_ITEMS) {
    throw new TriremeError("BadRequest", `a batch must be an array of at most ${MAX_BATCH_ITEMS} objects`);
  }
  if (items.length > 1) takeSeats(items.length - 1);
  const audit = (verb: string): RequestAudit => {
    const nested = exchange.audit.nested(request.url ?? "/", verb);
    nested.received(verb, objectRefOf(target));
    return nested;
  };
  const create = (item: unknown): Promise<{ code: number; line: Buffer }> =>
    pipeline.create({ ...caller, audit }, target, item, options).then(
      ({ object, stored }) => ({ code: 201, line: stored?.json ?? encode(object, "json") }),
      (thrown: unknown) => {
        const reason = errorFrom(thrown).code;
        if (reason === "InternalError") log.error("request failed", { err: thrown });
        return { code: HTTP_STATUS[reason], line: encode(statusOf(thrown), "json") };
      },
    );
  const results = await Promise.all(items.map(create));
  await sendPieces(
    response,
    results.flatMap(({ line }) => [line, NEWLINE]),
    "application/jsonl",
  );
  return results.map(({ code }) => code);
}

const NEWLINE = Buffer.from("\n");
