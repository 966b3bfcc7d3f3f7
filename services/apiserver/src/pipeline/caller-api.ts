import {
  type Api,
  type KubeObject,
  type ResourceApi,
  type ResourceName,
  formatWarning,
  servedForm,
} from "@trireme/api";
import { TriremeError, parseJson, systemClock } from "@trireme/base";
import { TimeSlice } from "@trireme/overload";
import { type Caller, type Target, versionsOf } from "../request/request.ts";
import { flowOf } from "../request/user.ts";
import { toDeletionOptions } from "./deletion-options.ts";
import type { RequestPipeline } from "./pipeline.ts";

/** A list is decoded as a whole, unlike one that is sent to a client. */
const MAX_LIST_BYTES = 128 * 1024 * 1024;

/**
 * Returns the port of shared code within this process. Each request is authorized, admitted and audited as one of the
 * caller. It first awaits `turn`, which may yield to other callers, or throw to end the work. Results must not be
 * mutated.
 */
export function apiAs(
  pipeline: RequestPipeline,
  // No request outlasts its authorization, so none has to be authorized again later.
  { permissions: _permissions, ...caller }: Caller,
  turn: () => Promise<void> | undefined = () => undefined,
): Api {
  return {
    resource<T extends KubeObject>({ group, version, resource }: ResourceName, namespace?: string): ResourceApi<T> {
      const target = async (): Promise<Target> => {
        await turn();
        const found = await pipeline.catalog.find((served) => served.resourceFor(group, version, resource));
        if (found !== undefined) return { ...versionsOf(found), namespace: found.namespaced ? namespace : undefined };
        throw new TriremeError("NotFound", `no resource "${resource}" in group "${group}", version "${version}"`);
      };
      const served = (of: Target, { object }: { object: KubeObject }): T =>
        servedForm(of.served ?? of.resource, object) as T;
      return {
        async get(name) {
          const of = { ...(await target()), name };
          return served(of, await pipeline.get(caller, of));
        },
        async list(options = {}) {
          const of = await target();
          const stored = (await pipeline.list(caller, of, options)).items;
          if (stored.reduce((bytes, { size }) => bytes + size, 0) > MAX_LIST_BYTES)
            throw new TriremeError("RequestEntityTooLarge", `the ${resource} that this call reads exceed 128 MiB`);
          const slice = new TimeSlice(systemClock, flowOf(caller.actor ?? caller.user));
          const items: T[] = [];
          for (const item of stored) {
            await slice.pause();
            items.push(served(of, item));
          }
          return { items };
        },
        async create(object) {
          const of = await target();
          return served(of, await pipeline.create(caller, of, asBody(object), {}));
        },
        async update(object) {
          const of = { ...(await target()), name: object.metadata.name };
          return served(of, await pipeline.update(caller, of, asBody(object), {}));
        },
        async patch(name, { body, onWarnings, ...options }) {
          const of = { ...(await target()), name };
          const written = await pipeline.patch(caller, of, { ...options, body: asBody(body) });
          if (written.warnings.length > 0) onWarnings?.(written.warnings.map(formatWarning).join(", "));
          return served(of, written);
        },
        async delete(name, options = {}) {
          const of = { ...(await target()), name };
          return served(of, await pipeline.delete(caller, of, toDeletionOptions(options)));
        },
      };
    },
  };
}

/** Returns a copy without undefined fields. The pipeline takes ownership of a body. */
const asBody = (value: unknown): unknown => parseJson(JSON.stringify(value));
