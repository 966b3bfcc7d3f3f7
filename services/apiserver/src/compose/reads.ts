/** The requests of the planner's process to the server. They are all that a plan can reach, and none writes. */
import type { Api, AppliedObject, KubeObject, ResourceApi, ResourceName } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import type { InspectRequest, Inspection, ProjectImageList } from "@trireme/contracts";
import type { Ask } from "../yaml/serve-jobs.ts";

type Objects = ResourceApi<KubeObject>;
type Patch = Parameters<Objects["patch"]>[1];
type Collection = readonly [resource: ResourceName, namespace: string | undefined];

export interface Reads {
  get(of: Collection, name: string): Promise<KubeObject>;
  list(of: Collection, options: Parameters<Objects["list"]>[0]): ReturnType<Objects["list"]>;
  dryRun(of: Collection, name: string, patch: Patch): Promise<{ object: KubeObject; warnings: string }>;
  dryRunManifest(list: object, fieldManager: string): Promise<{ items: AppliedObject[] }>;
  /** Sends a SelfSubjectAccessReview. */
  review(object: KubeObject): Promise<KubeObject>;
  listImages(): Promise<ProjectImageList>;
  inspect(request: InspectRequest): Promise<Inspection>;
}

/** The outcome of a promise, in a form that can be sent to another process. */
export type Settled<T> = { readonly value: T } | { readonly error: Pick<TriremeError, "code" | "message" | "details"> };

export async function settle<T>(work: Promise<T>): Promise<Settled<T>> {
  try {
    return { value: await work };
  } catch (thrown) {
    const { code, message, details } = errorFrom(thrown);
    return { error: { code, message, details } };
  }
}

export function unwrap<T>(settled: Settled<T>): T {
  if ("value" in settled) return settled.value;
  const { code, message, details } = settled.error;
  throw new TriremeError(code, message, { details });
}

export function serveReads(reads: Reads): Ask {
  return (question) => {
    const [method, parameters] = question as [keyof Reads, unknown[]];
    return settle(Reflect.apply(reads[method], reads, parameters) as Promise<unknown>);
  };
}

/** Returns the client of {@link serveReads}. */
export function connectReads(ask: Ask): Reads {
  return new Proxy({} as Reads, {
    get:
      (_, method) =>
      async (...parameters: unknown[]) =>
        unwrap((await ask([method, parameters])) as Settled<unknown>),
  });
}

/** Returns the port of shared code. Each patch is a dry run, and only reviews can be created. */
export function apiOver(reads: Reads): Api {
  return {
    resource<T extends KubeObject>({ group, version, resource, namespaced }: ResourceName, namespace?: string) {
      const of = [{ group, version, resource, namespaced }, namespace] as const;
      const objects: Objects = {
        get: (name) => reads.get(of, name),
        list: (options) => reads.list(of, options),
        create: (review) => reads.review(review),
        async patch(name, { onWarnings, ...patch }) {
          const { object, warnings } = await reads.dryRun(of, name, patch);
          onWarnings?.(warnings);
          return object;
        },
        update: refuse,
        delete: refuse,
      };
      return objects as ResourceApi<T>;
    },
    applyManifest: (list, { fieldManager }) => reads.dryRunManifest(list, fieldManager),
  };
}

const refuse = (): Promise<never> => Promise.reject(new TriremeError("InternalError", "a plan must not write"));
