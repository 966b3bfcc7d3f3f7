import type { Diagnosis } from "@trireme/diagnosis";
import type { ManifestServiceServer, Diagnosis as WireDiagnosis } from "@trireme/proto/trireme/api/v1/manifest";
import { diagnoseAs } from "../pipeline/diagnoses.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { CallHandler } from "./call-handler.ts";
import { objectTargetOf } from "./targets.ts";

/** Returns the method `Why`. */
export function whyMethod(pipeline: RequestPipeline, calls: CallHandler): ManifestServiceServer["why"] {
  return calls.unary("why", "readOnly", async ({ caller, turn }, request) => {
    const target = await objectTargetOf(pipeline.catalog, request.object);
    const { object } = await pipeline.get(caller, target);
    const [diagnosis] = await diagnoseAs(pipeline, caller, [{ resource: target.resource, object }], turn);
    return { diagnosis: toWire(diagnosis!) };
  });
}

function toWire({ object, healthy, message, details, causes, fixes }: Diagnosis): WireDiagnosis {
  return { object, healthy, message, details: [...details], causes: causes.map(toWire), fixes: [...fixes] };
}
