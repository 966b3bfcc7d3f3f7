import { systemClock } from "@trireme/base";
import { TimeSlice } from "@trireme/overload";
import {
  type ApplyRequest,
  type ApplyResponse,
  ApplyResult,
  ApplyResult_Outcome as Outcome,
} from "@trireme/proto/trireme/api/v1/manifest";
import { diffOf } from "../apply/diff.ts";
import { readManifest } from "../apply/manifest.ts";
import { type ObjectChange, planManifest } from "../apply/plan.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { flowOf } from "../request/user.ts";
import { referenceTo } from "./apply-failure.ts";
import type { CallContext } from "./call-handler.ts";
import { encode } from "./rendering.ts";

/** Leaves room below the 4 MiB that clients accept by default. */
const MAX_RESPONSE_BYTES = 3.5 * 1024 * 1024;

const OUTCOMES = { created: Outcome.CREATED, configured: Outcome.CONFIGURED, unchanged: Outcome.UNCHANGED };

/** Implements ManifestService.Apply. */
export async function applyManifest(
  pipeline: RequestPipeline,
  context: CallContext,
  request: ApplyRequest,
): Promise<ApplyResponse> {
  const { user } = context.caller;
  const plan = await planManifest(pipeline, context, await readManifest(request.manifest, user), request);
  const changes = request.dryRun ? plan.changes : await plan.write();
  const results = changes.map(({ target, result }) =>
    ApplyResult.fromPartial({ object: referenceTo(target), outcome: OUTCOMES[result] }),
  );
  const slice = new TimeSlice(systemClock, flowOf(user));
  let room = results.reduce((bytes, result) => bytes - sizeOf(result), MAX_RESPONSE_BYTES);
  for (const partOf of partsOf(request)) {
    const parts = [];
    for (const [i, change] of changes.entries()) {
      const part = partOf(change);
      parts.push({ result: results[i]!, part, bytes: sizeOf({ ...EMPTY, ...part }) });
      await slice.pause();
    }
    for (const { result, part, bytes } of parts.toSorted((a, b) => a.bytes - b.bytes)) {
      Object.assign(result, bytes <= room ? part : { truncated: true });
      if (bytes <= room) room -= bytes;
    }
  }
  return { results };
}

const EMPTY = ApplyResult.fromPartial({});

const sizeOf = (result: ApplyResult): number => ApplyResult.encode(result).finish().length;

/** Returns the optional parts of a result, the most important first. */
function partsOf({ dryRun, readable }: ApplyRequest): ((change: ObjectChange) => Partial<ApplyResult>)[] {
  return [
    ({ warnings }) => ({ warnings: [...warnings] }),
    ({ before, after }) => ({ diff: dryRun && after ? diffOf(before, after) : [] }),
    ({ after }) => {
      const encoded = after && encode(after, readable);
      return encoded ? { json: encoded.json, applied: encoded.object } : {};
    },
  ];
}
