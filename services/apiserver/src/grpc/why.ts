import { systemClock } from "@trireme/base";
import { type Diagnosis, diagnose, gatherFacts } from "@trireme/diagnosis";
import type { ManifestServiceServer, Diagnosis as WireDiagnosis } from "@trireme/proto/trireme/api/v1/manifest";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { TimeSlice } from "../request/time-slice.ts";
import type { CallHandler } from "./call-handler.ts";
import { objectTargetOf } from "./targets.ts";

/** Returns the method `Why`. It reads everything as the caller, so it reveals nothing that the caller could not list. */
export function whyMethod(pipeline: RequestPipeline, calls: CallHandler): ManifestServiceServer["why"] {
  return calls.unary("why", "readOnly", async ({ caller, turn }, request) => {
    const target = await objectTargetOf(pipeline.catalog, request.object);
    const { object } = await pipeline.get(caller, target);
    const slice = new TimeSlice(systemClock, caller.user);
    const facts = await gatherFacts(
      async (resource, namespace, options) => {
        await turn();
        // The read above has brought the cache up to date.
        const { items } = await pipeline.list(caller, { resource, namespace }, { ...options, resourceVersion: "0" });
        return items.map((item) => item.object);
      },
      target.namespace,
      Date.now(),
      () => slice.pause(),
    );
    await slice.pause();
    return { diagnosis: toWire(diagnose(facts, target.resource, object)) };
  });
}

function toWire({ object, healthy, message, details, causes, fixes }: Diagnosis): WireDiagnosis {
  return { object, healthy, message, details: [...details], causes: causes.map(toWire), fixes: [...fixes] };
}
