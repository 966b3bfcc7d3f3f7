import { StringDecoder } from "node:string_decoder";
import { TriremeError, errorFrom } from "@trireme/base";
import { type KubeObject, PODS, type Resource } from "@trireme/api";
import type { LogsRequest, ManifestServiceServer } from "@trireme/proto/trireme/api/v1/manifest";
import { parseAnyBody } from "../http/body.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { applyManifest } from "./apply.ts";
import { encode, encodeEvent, encodeServed, encodeStored } from "./rendering.ts";
import { type CallHandler, send } from "./call-handler.ts";
import { streamMethods } from "./stream-service.ts";
import { objectTargetOf, patchTypeOf, propagationOf, required, targetOf, withSubresource } from "./targets.ts";
import { whyMethod } from "./why.ts";

/** Maximum number of attempts when a scale update conflicts. */
const SCALE_TRIES = 5;

type ScaleDocument = KubeObject & { spec: { replicas: number } };
type ReadMethods = Pick<ManifestServiceServer, "get" | "list" | "watch" | "logs" | "why">;
type WriteMethods = Pick<ManifestServiceServer, "apply" | "patch" | "delete" | "scale">;

/** Returns the methods of `trireme.api.v1.ManifestService`. */
export function manifestService(pipeline: RequestPipeline, calls: CallHandler): ManifestServiceServer {
  return { ...readMethods(pipeline, calls), ...writeMethods(pipeline, calls), ...streamMethods(pipeline, calls) };
}

function readMethods(pipeline: RequestPipeline, calls: CallHandler): ReadMethods {
  const { catalog } = pipeline;
  return {
    get: calls.unary("get", "readOnly", async ({ caller }, request) => {
      const { subresource, resourceVersion, readable } = request;
      const of = withSubresource(await objectTargetOf(catalog, request.object), subresource);
      if (subresource === "scale") return encode(await pipeline.getScale(caller, of, resourceVersion), readable);
      return encodeStored(of, await pipeline.get(caller, of, resourceVersion), readable);
    }),
    list: calls.unary("list", "readOnly", async ({ caller, buffer }, request) => {
      const { labelSelector, fieldSelector, resourceVersion, continueToken, readable } = request;
      const of = await targetOf(catalog, request.resource, request.namespace);
      const options = { labelSelector, fieldSelector, resourceVersion, continueToken, limit: Number(request.limit) };
      const result = await pipeline.list(caller, of, options);
      // The whole list is buffered as one message, so charge it to the caller's memory limit.
      buffer(result.items.reduce((bytes, { json }) => bytes + json.length, 0));
      const items = result.items.map((item) => encodeStored(of, item, readable));
      return {
        resourceVersion: String(result.revision),
        continueToken: result.continueToken ?? "",
        json: readable ? [] : items.map((item) => item.json),
        objects: readable ? items.map((item) => item.object!) : [],
      };
    }),
    why: whyMethod(pipeline, calls),
    watch: calls.stream("watch", async ({ caller, signal, turn }, call) => {
      const { namespace, labelSelector, fieldSelector, resourceVersion, allowBookmarks, readable } = call.request;
      const of = await targetOf(catalog, call.request.resource, namespace);
      const options = { labelSelector, fieldSelector, resourceVersion, allowBookmarks };
      const session = await pipeline.watch(caller, of, options);
      const end = (): void => session.close();
      signal.addEventListener("abort", end, { once: true });
      if (signal.aborted) end();
      try {
        for (let items = await session.next(); items !== undefined; items = await session.next()) {
          for (const item of items) {
            await turn();
            await send(call, encodeEvent(of, item, readable));
          }
        }
      } finally {
        signal.removeEventListener("abort", end);
        end();
      }
    }),
    logs: calls.stream("logs", async ({ caller, signal }, call) => {
      const { request } = call;
      if (request.namespace === "") throw required("namespace");
      if (request.pod === "") throw required("pod");
      const of = { resource: PODS as Resource, namespace: request.namespace, name: request.pod };
      const pieces = await pipeline.logs(caller, of, logQueryOf(request), signal);
      // A multi-byte character may span two chunks.
      const decoder = new StringDecoder("utf8");
      for await (const data of pieces) {
        await send(call, request.readable ? { data: NOTHING, text: decoder.write(data) } : { data, text: "" });
      }
    }),
  };
}

function writeMethods(pipeline: RequestPipeline, calls: CallHandler): WriteMethods {
  const { catalog } = pipeline;
  return {
    apply: calls.unary("apply", "mutating", (context, request) => applyManifest(pipeline, context, request)),
    patch: calls.unary("patch", "mutating", async ({ caller }, request) => {
      const of = withSubresource(await objectTargetOf(catalog, request.object), request.subresource);
      const type = patchTypeOf(request.type);
      const media = type === "apply" ? "application/yaml" : "application/json";
      const { value, repeated } = await parseAnyBody(request.patch, media, caller.user);
      const { object } = await pipeline.patch(caller, of, {
        type,
        body: value,
        repeated,
        force: request.force,
        dryRun: request.dryRun,
        fieldManager: request.fieldManager || undefined,
        fieldValidation: "Strict",
      });
      return encodeServed(of, object, request.readable);
    }),
    delete: calls.unary("delete", "mutating", async ({ caller }, request) => {
      const { gracePeriodSeconds: grace, uid, resourceVersion, dryRun, readable } = request;
      const of = await objectTargetOf(catalog, request.object);
      if (uid === "") throw required("uid");
      if (resourceVersion === "") throw required("resource_version");
      const { object, gone } = await pipeline.delete(caller, of, {
        gracePeriodSeconds: grace === undefined ? undefined : Number(grace),
        propagationPolicy: propagationOf(request),
        uid,
        resourceVersion,
        dryRun,
      });
      return { gone, ...encodeServed(of, object, readable) };
    }),
    scale: calls.unary(
      "scale",
      "mutating",
      async ({ caller, throwIfCancelled }, { object, replicas, currentReplicas }) => {
        if (replicas === undefined) throw required("replicas");
        const of = { ...(await objectTargetOf(catalog, object)), subresource: "scale" };
        for (let left = SCALE_TRIES; ; left--) {
          const scale = (await pipeline.getScale(caller, of)) as ScaleDocument;
          if (currentReplicas !== undefined && scale.spec.replicas !== currentReplicas) {
            const message = `expected ${currentReplicas} replicas of "${of.name}", found ${scale.spec.replicas}`;
            throw new TriremeError("Conflict", message);
          }
          throwIfCancelled();
          try {
            const body = { ...scale, spec: { replicas } };
            const written = (await pipeline.update(caller, of, body, { fieldManager: "scale" }))
              .object as ScaleDocument;
            return { replicas: written.spec.replicas, resourceVersion: written.metadata.resourceVersion ?? "" };
          } catch (thrown) {
            if (left <= 1 || errorFrom(thrown).code !== "Conflict") throw thrown;
          }
        }
      },
    ),
  };
}

const NOTHING = Buffer.alloc(0);

function logQueryOf(request: LogsRequest): URLSearchParams {
  const query = new URLSearchParams();
  if (request.container !== "") query.set("container", request.container);
  for (const name of ["follow", "previous", "timestamps"] as const) if (request[name]) query.set(name, "true");
  for (const name of ["tailLines", "sinceSeconds", "limitBytes"] as const) {
    if (request[name] !== undefined) query.set(name, String(request[name]));
  }
  if (request.sinceTimeMs !== undefined) query.set("sinceTime", new Date(Number(request.sinceTimeMs)).toISOString());
  return query;
}
