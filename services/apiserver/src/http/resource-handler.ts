import type { IncomingMessage } from "node:http";
import { TriremeError, ownValue } from "@trireme/base";
import { REVIEW_RESOURCES, groupResource } from "@trireme/api";
import type { ApiMetrics } from "./metrics.ts";
import { isCreateOnly } from "../pipeline/access-control.ts";
import type { ResourceOperations } from "../pipeline/operations.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { type NamedTarget, type PatchOptions, type Target, type Written, versionsOf } from "../request/request.ts";
import { isLongRunningSubresource, isStreamKind } from "../egress/pod-streams.ts";
import { PATCH_MEDIA_TYPES } from "../registry/patching.ts";
import { MAX_UNPRIVILEGED_BODY_BYTES, parseAnyBody, type ParsedBody } from "./body.ts";
import { STREAM_STALL_TIMEOUT_MS, flushHead, headerOf, type Exchange, warningHeaders, write } from "./exchange.ts";
import type { ResourceProxy } from "./proxy/resource-proxy.ts";
import { isTrue } from "../request/query.ts";
import type { ResourceMetrics } from "./resource-metrics.ts";
import { type Format, formatOf, watchFormatOf } from "./negotiation.ts";
import { deletionOptions, listOptions, selectorsOf, watchOptions, writeOptions } from "./options.ts";
import { sendEncoded, sendList, sendObject, sendStored } from "./rendering.ts";
import type { RequestInfo } from "./request-info.ts";
import { servePodStream } from "./streams/pod-stream.ts";
import { acceptWebSocket, logProtocolOf, sendLog, wantsWebSocket } from "./web-socket.ts";
import { type WatchSender, sendWatch, streamWatch } from "./watch-stream.ts";

/** The Kubernetes verb of a request. */
export function verbOf(method: string, info: RequestInfo, query: URLSearchParams): string {
  switch (method) {
    case "GET":
    case "HEAD":
      if (info.subresource === undefined && isTrue(query, "watch")) return "watch";
      return info.name === undefined ? "list" : "get";
    case "POST":
      return "create";
    case "PUT":
      return "update";
    case "PATCH":
      return "patch";
    case "DELETE":
      return info.name === undefined ? "deletecollection" : "delete";
    case "OPTIONS":
      // Only used for proxy requests. As in Kubernetes, roles grant it through the `*` verb.
      return "options";
    default:
      throw methodNotAllowed(method, info);
  }
}

/**
 * Whether a request is long-running (watch, log, stream or proxy). These are exempt from the timeout and have their own
 * in-flight limit.
 */
export function isLongRunning(verb: string, info: RequestInfo): boolean {
  return verb === "watch" || isLongRunningSubresource(info.subresource);
}

/** Verbs whose requests have a body. */
const BODY_VERBS: ReadonlySet<string> = new Set(["create", "update", "patch", "delete", "deletecollection"]);

export function hasBody(verb: string, info: RequestInfo): boolean {
  return BODY_VERBS.has(verb) && !isLongRunning(verb, info);
}

/**
 * Resources whose deletion returns the object instead of a Status. Generated clients decode the response as that kind.
 */
const RETURNED_ON_DELETE: ReadonlySet<string> = new Set([
  "persistentvolumeclaims",
  "persistentvolumes",
  "pods",
  "podtemplates",
  "resourcequotas",
  "serviceaccounts",
  "services",
  ...["csidrivers", "csinodes", "storageclasses", "volumeattachments", "volumeattributesclasses"].map(
    (name) => `${name}.storage.k8s.io`,
  ),
  ...["deviceclasses", "resourceclaims", "resourceclaimtemplates", "resourceslices"].map(
    (name) => `${name}.resource.k8s.io`,
  ),
]);

/** Serves requests for resources. */
export class ResourceHandler {
  private readonly pipeline: RequestPipeline;
  private readonly operations: ResourceOperations;
  private readonly now: () => number;
  private readonly resourceMetrics: ResourceMetrics;
  private readonly proxy: ResourceProxy;
  private readonly metrics: Pick<ApiMetrics, "watched">;

  constructor(
    pipeline: RequestPipeline,
    resourceMetrics: ResourceMetrics,
    proxy: ResourceProxy,
    metrics: Pick<ApiMetrics, "watched">,
    now: () => number,
  ) {
    this.pipeline = pipeline;
    this.operations = pipeline.operations;
    this.metrics = metrics;
    this.resourceMetrics = resourceMetrics;
    this.proxy = proxy;
    this.now = now;
  }

  /** Authorizes a request before reading its body, so that unauthorized callers see no parse errors. */
  async receive({ caller, query, method, body }: Exchange, info: RequestInfo, verb: string): Promise<void> {
    checkMethod(method, info);
    if (info.subresource === undefined && !info.resource.verbs.includes(verb)) throw methodNotAllowed(method, info);
    await this.pipeline.access.authorize(caller, verb, targetOf(info), selectorsOf(query));
    const maxBytes = REVIEW_RESOURCES.includes(info.resource) ? MAX_UNPRIVILEGED_BODY_BYTES : undefined;
    if (hasBody(verb, info)) await body(maxBytes);
  }

  /** Serves a request after {@link receive}. */
  async serve(exchange: Exchange, info: RequestInfo, verb: string): Promise<void> {
    const target = targetOf(info);
    if (target.subresource === "log") return this.log(exchange, withName(target));
    if (target.subresource === "proxy") return this.proxy.serve(exchange, withName(target), info.proxyPath);
    const { caller, query, signal } = exchange;
    const { subresource } = target;
    if (isStreamKind(subresource)) {
      return servePodStream(exchange, subresource, (protocols) =>
        this.operations.stream(caller, withName(target), subresource, query, protocols, signal),
      );
    }
    const deprecation = info.resource.custom?.warning;
    if (deprecation !== undefined) exchange.response.setHeader("warning", warningHeaders([deprecation])["warning"]!);
    // Negotiate the format before writing: a 406 afterwards would make a successful write look like a failure.
    const accept = headerOf(exchange.request, "accept");
    const format = verb === "watch" ? watchFormatOf(accept) : formatOf(accept, hasTable(target));
    if (this.resourceMetrics.serves(target.resource)) {
      return this.resourceMetrics.serve(exchange, target, listOptions(query), format, this.now());
    }
    switch (verb) {
      case "get":
        return this.get(exchange, withName(target), format);
      case "list": {
        const of = readTarget(target, format);
        const result = await this.operations.list(exchange.caller, of, listOptions(query));
        return sendList(exchange, of, result, format, this.now());
      }
      case "watch":
        return this.watch(exchange, info, format, (batches) => sendWatch(exchange, format, batches));
      case "delete":
        return this.delete(exchange, withName(target), format);
      case "deletecollection":
        return this.deleteCollection(exchange, target, format);
      default: {
        const { created, object, previous, stored, warnings } = await this.write(exchange, target, verb);
        exchange.audit.responseBody(object, previous);
        const code = created ? 201 : 200;
        if (stored === undefined) sendObject(exchange, code, target, object, format, this.now(), warnings);
        else sendStored(exchange, code, target, stored, format, this.now(), warnings);
      }
    }
  }

  private async write(exchange: Exchange, target: Target, verb: string): Promise<Written> {
    const { query, caller } = exchange;
    if (verb === "create") {
      const options = writeOptions(query, "CreateOptions");
      const { value, repeated } = await bodyOf(exchange);
      return this.operations.create(caller, target, value, { ...options, repeated });
    }
    if (verb === "update") {
      const options = writeOptions(query, "UpdateOptions");
      const { value, repeated } = await bodyOf(exchange);
      return this.operations.update(caller, withName(target), value, { ...options, repeated });
    }
    return this.operations.patch(caller, withName(target), await patchOptions(exchange));
  }

  private async get(exchange: Exchange, target: NamedTarget, format: Format): Promise<void> {
    const version = exchange.query.get("resourceVersion") ?? "";
    if (target.subresource === "scale") {
      const scale = await this.operations.getScale(target, version);
      sendObject(exchange, 200, target, scale, format, this.now());
      return;
    }
    const of = readTarget(target, format);
    sendStored(exchange, 200, of, await this.operations.read(exchange.caller, of, version), format, this.now());
  }

  /** Serves a watch after {@link receive}. */
  async watch(exchange: Exchange, info: RequestInfo, format: Format, send: WatchSender): Promise<void> {
    const { query, caller } = exchange;
    const target = targetOf(info);
    const options = watchOptions(query, target.name);
    const of = readTarget(target, format);
    const session = await this.operations.watch(caller, of, options);
    exchange.audit.started(200);
    const onEvents = (count: number): void => this.metrics.watched(target.resource, count);
    await streamWatch(exchange, of, session, format, this.now, onEvents, send);
  }

  private async delete(exchange: Exchange, target: NamedTarget, format: Format): Promise<void> {
    const options = deletionOptions((await bodyOf(exchange)).value, exchange.query);
    const { object, gone, warnings } = await this.operations.delete(exchange.caller, target, options);
    exchange.audit.responseBody(object);
    const returnsObject = !gone || RETURNED_ON_DELETE.has(groupResource(target.resource));
    if (returnsObject) {
      sendObject(exchange, 200, target, object, format, this.now(), warnings);
      return;
    }
    const { group, resource } = target.resource;
    const details = { name: target.name, ...(group === "" ? {} : { group }), kind: resource, uid: object.metadata.uid };
    const status = { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", details };
    sendEncoded(exchange, 200, status, format, warnings);
  }

  private async deleteCollection(exchange: Exchange, target: Target, format: Format): Promise<void> {
    const { caller, query } = exchange;
    const options = deletionOptions((await bodyOf(exchange)).value, query);
    const result = await this.operations.deleteCollection(caller, target, listOptions(query), options);
    await sendList(exchange, target, result, format, this.now());
  }

  private async log(exchange: Exchange, target: NamedTarget): Promise<void> {
    const { response, query, signal, upgrade } = exchange;
    const request = exchange.request as IncomingMessage;
    if (upgrade !== undefined && wantsWebSocket(request)) {
      const protocol = logProtocolOf(request.headers);
      const pieces = await this.operations.logs(target, query, signal);
      return sendLog(acceptWebSocket(upgrade, request, protocol), protocol, pieces);
    }
    const pieces = await this.operations.logs(target, query, signal);
    response.statusCode = 200;
    response.setHeader("content-type", "text/plain");
    response.setHeader("cache-control", "no-cache, private");
    flushHead(response);
    exchange.audit.started(200);
    for await (const piece of pieces) await write(response, piece, STREAM_STALL_TIMEOUT_MS);
    response.end();
  }
}

async function bodyOf(
  { audit, body, caller, request }: Exchange,
  contentType = headerOf(request, "content-type"),
): Promise<ParsedBody> {
  const parsed = await parseAnyBody(await body(), contentType, caller.user);
  audit.requestBody(parsed.value);
  return parsed;
}

async function patchOptions(exchange: Exchange): Promise<PatchOptions> {
  const { query, request } = exchange;
  const media = (headerOf(request, "content-type") ?? "").split(";")[0]!.trim();
  const type = ownValue(PATCH_MEDIA_TYPES, media);
  if (type === undefined) {
    const known = Object.keys(PATCH_MEDIA_TYPES).join(", ");
    throw new TriremeError(
      "UnsupportedMediaType",
      `the body of the request was in an unknown format - accepted media types include: ${known}`,
    );
  }
  const options = writeOptions(query, "PatchOptions", type);
  const { value, repeated } = await bodyOf(exchange, type === "apply" ? "application/yaml" : "application/json");
  return { ...options, type, body: value, repeated, force: isTrue(query, "force") };
}

/**
 * Returns the target of a read. Metadata-only reads of custom resources use the storage version, so that garbage
 * collection does not depend on a conversion webhook.
 */
function readTarget<T extends Target>(target: T, format: Format): T {
  return format.as?.startsWith("Partial") === true && target.resource.custom !== undefined
    ? { ...target, served: undefined }
    : target;
}

/** Whether the response can be a Table. As in Kubernetes, reviews, bindings, evictions and token requests cannot. */
function hasTable({ resource, subresource = "" }: Target): boolean {
  return !isCreateOnly(resource) && !["binding", "eviction", "token"].includes(subresource);
}

export function targetOf(info: RequestInfo): Target {
  const { resource, namespace, name, subresource } = info;
  return { ...versionsOf(resource), namespace, name, subresource };
}

function withName(target: Target): NamedTarget {
  if (target.name !== undefined) return target as NamedTarget;
  throw new TriremeError("MethodNotAllowed", "the server does not allow this method on the requested resource");
}

function methodNotAllowed(method: string, info: RequestInfo): TriremeError {
  const of = `${groupResource(info.resource)}${info.subresource === undefined ? "" : `/${info.subresource}`}`;
  return new TriremeError("MethodNotAllowed", `the server does not allow ${method} on ${of}`);
}

const SUBRESOURCE_METHODS: Readonly<Record<string, string>> = {
  GET: "get",
  HEAD: "get",
  PUT: "update",
  PATCH: "patch",
  POST: "create",
  DELETE: "delete",
};

/** Throws NotFound for unknown subresources and MethodNotAllowed for unsupported methods. */
function checkMethod(method: string, info: RequestInfo): void {
  const { subresource, resource } = info;
  if (subresource === undefined) {
    const isCollection = info.name === undefined;
    const allowed = isCollection ? ["GET", "HEAD", "POST", "DELETE"] : ["GET", "HEAD", "PUT", "PATCH", "DELETE"];
    if (!allowed.includes(method)) throw methodNotAllowed(method, info);
    if (resource.namespaced && info.namespace === undefined && method === "POST") throw methodNotAllowed(method, info);
    return;
  }
  const declared = resource.subresources.find((one) => one.name === subresource);
  if (declared === undefined) {
    throw new TriremeError("NotFound", "the server could not find the requested resource");
  }
  if (subresource === "proxy") return;
  if (!declared.verbs.includes(ownValue(SUBRESOURCE_METHODS, method) ?? "")) throw methodNotAllowed(method, info);
}
