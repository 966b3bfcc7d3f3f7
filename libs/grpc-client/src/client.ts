import { status } from "@grpc/grpc-js";
import { parseJson, stringifyJson } from "@trireme/base";
import {
  DeleteRequest,
  type DeleteResponse,
  GetRequest,
  type GetResponse,
  type ObjectRef,
  PatchRequest,
  type PatchResponse,
  PatchType,
  PropagationPolicy,
  ScaleRequest,
  type ScaleResponse,
  type WhyResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { apply } from "./apply.ts";
import { StatusError } from "./errors.ts";
import { exec } from "./exec.ts";
import { logs, toBigInt } from "./logs.ts";
import { deploy, remove, rollback, wait } from "./rollout.ts";
import type { Transport } from "./transport.ts";
import type { GrpcClient, KubeObject, Resource, ResourceClient } from "./types.ts";
import { type Collection, list, pages, watch } from "./watch.ts";

const PROPAGATION = {
  Background: PropagationPolicy.BACKGROUND,
  Foreground: PropagationPolicy.FOREGROUND,
  Orphan: PropagationPolicy.ORPHAN,
};

/** Throws BadRequest for a misspelled policy, since the default would delete the dependents. */
function propagationOf(policy: keyof typeof PROPAGATION): PropagationPolicy {
  if (Object.hasOwn(PROPAGATION, policy)) return PROPAGATION[policy];
  const message = `propagationPolicy must be Background, Foreground or Orphan, got "${policy}"`;
  throw new StatusError("BadRequest", message, { grpcCode: status.INVALID_ARGUMENT });
}

/** `namespace` is the default of the calls that take one as an option. */
export function createClient(transport: Transport, namespace: string): GrpcClient {
  const refOf = (resource: Resource, name: string, chosen = namespace): ObjectRef => ({
    resource,
    namespace: resource.namespaced ? chosen : "",
    name,
  });
  return {
    namespace,
    get currentServer() {
      return transport.currentServer;
    },
    resource: (resource, chosen = "") => resourceClient(transport, { resource, namespace: chosen }),
    apply: (manifest, options = {}) => apply(transport, options.namespace ?? namespace, manifest, options),
    deploy: (options) => deploy(transport, namespace, options),
    rollback: (options) => rollback(transport, options),
    remove: (options) => remove(transport, options),
    wait: (resource, name, options = {}) => wait(transport, refOf(resource, name, options.namespace), options),
    async why(resource, name, options = {}) {
      const request = { object: refOf(resource, name, options.namespace) };
      const what = `why ${resource.resource} ${name}`;
      const { diagnosis } = await transport.unary<WhyResponse>(what, "read", options, ({ manifests }, ...rest) =>
        manifests.why(request, ...rest),
      );
      return diagnosis!;
    },
    logs: (options) => logs(transport, options),
    exec: (options) => exec(transport, options),
    health: async (options = {}) =>
      [...(await transport.check(options))].map(([server, problem]) => ({ server, serving: problem === undefined })),
    close: () => transport.close(),
    [Symbol.asyncDispose]: () => Promise.resolve(transport.close()),
  };
}

function resourceClient<T extends KubeObject>(transport: Transport, collection: Collection<T>): ResourceClient<T> {
  const what = (verb: string, name: string): string => `${verb} ${collection.resource.resource} ${name}`;
  const parse = (json: Buffer): T => parseJson(json.toString()) as T;
  return {
    async get(name, options = {}) {
      const request = GetRequest.fromPartial({ object: { ...collection, name } });
      const { json } = await transport.unary<GetResponse>(what("get", name), "read", options, (to, ...rest) =>
        to.manifests.get(request, ...rest),
      );
      return parse(json);
    },
    list: (options = {}) => list(transport, collection, options),
    async *iterate(options = {}) {
      for await (const { items } of pages(transport, collection, options)) yield* items;
    },
    watch: (options = {}) => watch(transport, collection, options),
    async patch(name, { type, patch, subresource = "", fieldManager = "", force = false, dryRun = false, ...options }) {
      const request = PatchRequest.fromPartial({
        object: { ...collection, name },
        type: PatchType[type.toUpperCase() as Uppercase<typeof type>],
        patch: Buffer.from(typeof patch === "string" ? patch : stringifyJson(patch)),
        subresource,
        fieldManager,
        force,
        dryRun,
      });
      const { json } = await transport.unary<PatchResponse>(what("patch", name), "write", options, (to, ...rest) =>
        to.manifests.patch(request, ...rest),
      );
      return parse(json);
    },
    async delete(name, { gracePeriodSeconds, propagationPolicy = "Background", uid, dryRun = false, ...options } = {}) {
      const request = DeleteRequest.fromPartial({
        object: { ...collection, name },
        gracePeriodSeconds: toBigInt(gracePeriodSeconds),
        propagation: propagationOf(propagationPolicy),
        uid,
        dryRun,
      });
      const response = await transport.unary<DeleteResponse>(what("delete", name), "write", options, (to, ...rest) =>
        to.manifests.delete(request, ...rest),
      );
      return { gone: response.gone, object: parse(response.json) };
    },
    async scale(name, replicas, { current, ...options } = {}) {
      const request = ScaleRequest.fromPartial({ object: { ...collection, name }, replicas, currentReplicas: current });
      const response = await transport.unary<ScaleResponse>(what("scale", name), "write", options, (to, ...rest) =>
        to.manifests.scale(request, ...rest),
      );
      return response.replicas;
    },
  };
}
