import type { KubeObject, Resource } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { type Diagnosis, diagnose, gatherFacts } from "@trireme/diagnosis";
import { TimeSlice } from "@trireme/overload";
import type { Caller } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import type { RequestPipeline } from "./pipeline.ts";

/**
 * Diagnoses objects of at most one namespace, which the caller has just read. Everything else is read as the caller, so
 * the result reveals nothing that the caller could not list. `turn` yields to other requests.
 */
export async function diagnoseAs(
  pipeline: RequestPipeline,
  caller: Caller,
  subjects: readonly { readonly resource: Resource; readonly object: KubeObject }[],
  turn: () => Promise<void> | undefined,
): Promise<Diagnosis[]> {
  const slice = new TimeSlice(systemClock, flowOf(caller.user));
  const facts = await gatherFacts(
    async (resource, namespace, options) => {
      await turn();
      // Reading the objects has brought the cache up to date.
      const { items } = await pipeline.list(caller, { resource, namespace }, { ...options, resourceVersion: "0" });
      return items.map((item) => item.object);
    },
    subjects.find(({ resource }) => resource.namespaced)?.object.metadata.namespace,
    Date.now(),
    { pause: () => slice.pause(), kinds: subjects.map(({ resource }) => resource.kind) },
  );
  const diagnoses: Diagnosis[] = [];
  for (const { resource, object } of subjects) {
    await slice.pause();
    diagnoses.push(diagnose(facts, resource, object));
  }
  return diagnoses;
}
