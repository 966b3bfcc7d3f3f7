import { StringDecoder } from "node:string_decoder";
import { TriremeError, errorFrom } from "@trireme/base";
import { type KubeObject, PODS, type Resource } from "@trireme/api";
import type { LogsRequest, ManifestServiceServer } from "@trireme/proto/trireme/api/v1/manifest";
import { parseAnyBody } from "../http/body.ts";
import { writeOptions } from "../http/options.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { applyManifest } from "./apply.ts";
import { encode, encodeServed, encodeStored } from "./rendering.ts";
import { type CallHandler, send } from "./call-handler.ts";
import type { GrpcParts } from "./call-authenticator.ts";
import { listPage } from "./list.ts";
import { streamMethods } from "./stream-service.ts";
import { deletionOptionsOf, objectTargetOf, patchTypeOf, required, withSubresource } from "./targets.ts";
import { watchMessages } from "./watch.ts";
import { whyMethod } from "./why.ts";

/** Maximum number of attempts when a scale update conflicts. */
const SCALE_TRIES = 5;

/** As `text`, an invalid byte takes three bytes, and a part must still fit 4 MiB. */
const LOG_PART_BYTES = 1024 * 1024;

type ScaleDocument = KubeObject & { spec: { replicas: number } };
type ReadMethods = Pick<ManifestServiceServer, "get" | "list" | "watch" | "logs" | "why">;
type WriteMethods = Pick<ManifestServiceServer, "apply" | "patch" | "delete" | "scale">;

/** Returns the methods of `trireme.api.v1.ManifestService`. */
export function manifestService(parts: GrpcParts, calls: CallHandler): ManifestServiceServer {
  const { pipeline } = parts;
  return { ...readMethods(parts, calls), ...writeMethods(pipeline, calls), ...streamMethods(pipeline, calls) };
}

function readMethods(parts: GrpcParts, calls: CallHandler): ReadMethods {
  const { pipeline } = parts;
  const { catalog } = pipeline;
  return {
    get: calls.unary("get", "readOnly", async ({ caller }, request) => {
      const { subresource, resourceVersion, readable } = request;
      const of = withSubresource(await objectTargetOf(catalog, request.object), subresource);
      if (subresource === "scale") return encode(await pipeline.getScale(caller, of, resourceVersion), readable);
      return encodeStored(of, await pipeline.get(caller, of, resourceVersion), readable);
    }),
    list: calls.unary("list", "readOnly", (context, request) => listPage(pipeline, context, request)),
    why: whyMethod(pipeline, calls),
    watch: calls.stream("watch", async (context, call) => {
      for await (const message of watchMessages(parts, context, call.request)) {
        await context.turn();
        await send(call, message);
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
      for await (const piece of pieces) {
        for (let at = 0; at < piece.length; at += LOG_PART_BYTES) {
          const data = piece.subarray(at, at + LOG_PART_BYTES);
          await send(call, request.readable ? { data: NOTHING, text: decoder.write(data) } : { data, text: "" });
        }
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
      const { force, dryRun, fieldManager } = request;
      const type = patchTypeOf(request.type);
      if (request.patch.length === 0) throw required("patch");
      const query = new URLSearchParams({ fieldManager, fieldValidation: "Strict", ...(force && { force: "true" }) });
      const options = { ...writeOptions(query, "PatchOptions", type), type, force, dryRun };
      const media = type === "apply" ? "application/yaml" : "application/json";
      const { value: body, repeated } = await parseAnyBody(request.patch, media, caller.user);
      const { object, warnings } = await pipeline.patch(caller, of, { ...options, body, repeated });
      return { ...encodeServed(of, object, request.readable), warnings: [...warnings] };
    }),
    delete: calls.unary("delete", "mutating", async ({ caller }, request) => {
      const of = await objectTargetOf(catalog, request.object);
      const { object, gone } = await pipeline.delete(caller, of, deletionOptionsOf(request));
      // A removal does not depend on a conversion webhook, so its response must not either.
      const isAsStored = gone && (of.served ?? of.resource).custom?.webhook !== undefined;
      return { gone, ...(isAsStored ? encode(object, request.readable) : encodeServed(of, object, request.readable)) };
    }),
    scale: calls.unary(
      "scale",
      "mutating",
      async ({ caller, throwIfCancelled }, { object, replicas, currentReplicas }) => {
        const of = withSubresource(await objectTargetOf(catalog, object), "scale");
        if (replicas === undefined) throw required("replicas");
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
  if (request.sinceTimeMs === undefined) return query;
  const since = new Date(Number(request.sinceTimeMs));
  if (Number.isNaN(since.getTime())) {
    throw new TriremeError("BadRequest", `since_time_ms: Invalid value: ${request.sinceTimeMs}: must be milliseconds`);
  }
  query.set("sinceTime", since.toISOString());
  return query;
}
