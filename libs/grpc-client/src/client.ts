import type { KubeObject, Resource } from "@trireme/api";
import { parseJson } from "@trireme/base";
import {
  ApplyRequest,
  type ApplyResponse,
  DeleteRequest,
  type DeleteResponse,
  GetRequest,
  type GetResponse,
  PatchRequest,
  type PatchResponse,
  PatchType,
  ScaleRequest,
  type ScaleResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { type ExecOptions, exec } from "./exec.ts";
import type { LogLine } from "@trireme/client";
import { type LogOptions, logs } from "./logs.ts";
import { type StatusError, errorFromStatus } from "./status-error.ts";
import { type CallSettings, Transport, type TransportOptions } from "./transport.ts";
import { type ListOptions, type ObjectList, type WatchEvent, type WatchOptions, list, watch } from "./watch.ts";

export interface ApplyOptions extends CallSettings {
  /** Field manager for server-side apply. */
  readonly fieldManager?: string;
  /** Take ownership of fields that conflict with other managers. */
  readonly force?: boolean;
  /** Validate without writing. */
  readonly dryRun?: boolean;
  /** Namespace for objects that do not specify one. Default: `default`. */
  readonly namespace?: string;
}

/** The result of applying one object from a manifest. */
export interface Applied {
  /** Resource and group, e.g. `deployments.apps`. */
  readonly resource: string;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly outcome: "created" | "configured" | "unchanged" | "failed";
  /** The object after the apply; undefined if it failed. */
  readonly object: KubeObject | undefined;
  readonly error: StatusError | undefined;
  readonly warnings: readonly string[];
}

/** Options for {@link ResourceClient.patch}. For type `apply`, `patch` is the object. */
export interface PatchOptions extends CallSettings {
  readonly type: "json" | "merge" | "strategic" | "apply";
  readonly patch: unknown;
  readonly subresource?: string;
  readonly fieldManager?: string;
  readonly force?: boolean;
  readonly dryRun?: boolean;
}

export interface DeleteOptions extends CallSettings {
  readonly gracePeriodSeconds?: number;
  readonly propagationPolicy?: "Background" | "Foreground" | "Orphan";
  /** Precondition: delete only the object with this uid. */
  readonly uid?: string;
  readonly dryRun?: boolean;
}

/** Client for one resource, optionally scoped to a namespace. Methods reject with a StatusError. */
export interface ResourceClient<T extends KubeObject> {
  get(name: string, settings?: CallSettings): Promise<T>;
  list(options?: ListOptions): Promise<ObjectList<T>>;
  watch(options?: WatchOptions): AsyncGenerator<WatchEvent<T>, void, undefined>;
  patch(name: string, options: PatchOptions): Promise<T>;
  /** Deletes an object. `gone` is true if it was removed immediately, and false if it is still terminating. */
  delete(name: string, options?: DeleteOptions): Promise<{ readonly gone: boolean; readonly object: T }>;
  /** Sets and returns the replica count. If `current` is set, it must match the existing count. */
  scale(name: string, replicas: number, options?: CallSettings & { readonly current?: number }): Promise<number>;
}

/** A gRPC client that fails over between a cluster's apiservers. */
export interface GrpcClient {
  /** Returns a typed client for `resource`, which is a constant from @trireme/api such as DEPLOYMENTS. */
  resource<T extends KubeObject>(resource: Resource<T>, namespace?: string): ResourceClient<T>;
  /** Applies all objects of a manifest (YAML or JSON). Rejects without writing anything if the manifest is invalid. */
  apply(manifest: string | Buffer, options?: ApplyOptions): Promise<Applied[]>;
  logs(options: LogOptions): AsyncGenerator<LogLine, void, undefined>;
  /** Runs a command in a container and returns its exit code. Never retried. */
  exec(options: ExecOptions): Promise<number>;
  /** Returns the health of each server. */
  health(settings?: CallSettings): Promise<{ readonly server: string; readonly serving: boolean }[]>;
  /** `host:port` of the currently preferred server. */
  readonly currentServer: string;
  close(): void;
}

/** Creates a client that connects lazily on the first call. */
export function createGrpcClient(options: TransportOptions): GrpcClient {
  const transport = new Transport(options);
  return {
    resource: (resource, namespace) => resourceClient(transport, resource, namespace ?? ""),
    async apply(manifest, { fieldManager, force, dryRun, namespace, ...settings } = {}) {
      const request = ApplyRequest.fromPartial({
        manifest: Buffer.from(manifest),
        fieldManager: fieldManager ?? "",
        force: force ?? false,
        dryRun: dryRun ?? false,
        namespace: namespace ?? "",
      });
      const { results } = await transport.unary<ApplyResponse>("apply", "write", settings, (client, ...rest) =>
        client.apply(request, ...rest),
      );
      return results.map(appliedOf);
    },
    exec: (execOptions) => exec(transport, execOptions),
    logs: (logOptions) => logs(transport, logOptions),
    health: (settings = {}) => transport.health(settings),
    get currentServer() {
      return transport.currentServer;
    },
    close: () => transport.close(),
  };
}

function appliedOf(result: ApplyResponse["results"][number]): Applied {
  const { group = "", resource = "" } = result.object?.resource ?? {};
  const { namespace = "", name = "" } = result.object ?? {};
  return {
    resource: group === "" ? resource : `${resource}.${group}`,
    namespace: namespace === "" ? undefined : namespace,
    name,
    outcome: result.outcome as Applied["outcome"],
    object: result.json.length === 0 ? undefined : (parseJson(result.json.toString()) as KubeObject),
    error: result.error === undefined ? undefined : errorFromStatus(result.error),
    warnings: result.warnings,
  };
}

function resourceClient<T extends KubeObject>(
  transport: Transport,
  resource: Resource<T>,
  namespace: string,
): ResourceClient<T> {
  const objectOf = (name: string) => ({ resource, namespace, name });
  const what = (verb: string, name: string): string => `${verb} ${resource.resource} ${name}`;
  const parse = (json: Buffer): T => parseJson(json.toString()) as T;
  return {
    async get(name, settings = {}) {
      const request = GetRequest.fromPartial({ object: objectOf(name) });
      const { json } = await transport.unary<GetResponse>(what("get", name), "read", settings, (client, ...rest) =>
        client.get(request, ...rest),
      );
      return parse(json);
    },
    list: (options = {}) => list(transport, resource, namespace, options),
    watch: (options = {}) => watch(transport, resource, namespace, options),
    async patch(name, { type, patch, subresource, fieldManager, force, dryRun, ...settings }) {
      const request = PatchRequest.fromPartial({
        object: objectOf(name),
        type: PatchType[type.toUpperCase() as Uppercase<typeof type>],
        patch: Buffer.from(typeof patch === "string" ? patch : JSON.stringify(patch)),
        subresource: subresource ?? "",
        fieldManager: fieldManager ?? "",
        force: force ?? false,
        dryRun: dryRun ?? false,
      });
      const { json } = await transport.unary<PatchResponse>(what("patch", name), "write", settings, (client, ...rest) =>
        client.patch(request, ...rest),
      );
      return parse(json);
    },
    async delete(name, { gracePeriodSeconds, propagationPolicy, uid, dryRun, ...settings } = {}) {
      const request = DeleteRequest.fromPartial({
        object: objectOf(name),
        propagationPolicy: propagationPolicy ?? "",
        uid,
        dryRun: dryRun ?? false,
        ...(gracePeriodSeconds === undefined ? {} : { gracePeriodSeconds: BigInt(gracePeriodSeconds) }),
      });
      const response = await transport.unary<DeleteResponse>(
        what("delete", name),
        "write",
        settings,
        (client, ...rest) => client.delete(request, ...rest),
      );
      return { gone: response.gone, object: parse(response.json) };
    },
    async scale(name, replicas, { current, ...settings } = {}) {
      const request = ScaleRequest.fromPartial({
        object: objectOf(name),
        replicas,
        ...(current === undefined ? {} : { currentReplicas: current }),
      });
      const response = await transport.unary<ScaleResponse>(what("scale", name), "write", settings, (client, ...rest) =>
        client.scale(request, ...rest),
      );
      return response.replicas;
    },
  };
}
