// The public types. They refer to no other package of Trireme, because none is published.

/** The fields that the client needs of every object. */
export interface KubeObject {
  apiVersion?: string;
  kind?: string;
  metadata: { name: string; namespace?: string; uid?: string; resourceVersion?: string };
}

/**
 * Names a resource whose objects have the type `T`. Built-in resources have constants, such as `DEPLOYMENTS`.
 *
 * ```ts
 * const WIDGETS: Resource<Widget> = { group: "example.com", version: "v1", resource: "widgets", namespaced: true };
 * ```
 */
export interface Resource<T extends KubeObject = KubeObject> {
  /** Empty for the core group. */
  readonly group: string;
  readonly version: string;
  /** The plural name, such as `deployments`. */
  readonly resource: string;
  readonly namespaced: boolean;
  /** Carries the type; never set. */
  readonly phantom?: T;
}

export interface ConnectOptions {
  /** The path of a kubeconfig. Default: the files in KUBECONFIG, or `~/.kube/config`. None is read if `ca` is set. */
  readonly kubeconfig?: string | undefined;
  /** Default: the current context. */
  readonly context?: string | undefined;
  /** The `host:port` of each server's gRPC API, the preferred one first. Default: derived from the kubeconfig. */
  readonly servers?: readonly string[] | undefined;
  /** The cluster's CA certificate as PEM, to connect without a kubeconfig. Needs `servers`. */
  readonly ca?: string | Uint8Array | undefined;
  /** A client certificate as PEM, instead of the kubeconfig's user. Needs `key`. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  /** A bearer token, instead of the kubeconfig's user. A function is called for each request. */
  readonly token?: string | (() => string) | undefined;
  /** Acts as another user, like `kubectl --as`. */
  readonly impersonate?: { readonly user: string; readonly groups?: readonly string[] } | undefined;
  /** The default timeout of a request, and of the first connection of a stream. Default: 10,000. */
  readonly timeoutMs?: number | undefined;
  /** How long a watch, deployment or wait accepts no message. Servers send one every 2 s. Default: 6,000. */
  readonly heartbeatTimeoutMs?: number | undefined;
  /** How long a watch, log, deployment or wait tries to resume after it has lost its server. Default: 120,000. */
  readonly resumeTimeoutMs?: number | undefined;
}

export interface CallOptions {
  /** Default: that of `connect`. Watches, logs and commands have no default. */
  readonly timeoutMs?: number | undefined;
  /** Rejects the call with the code `Cancelled`. A watch or a log ends without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** A client of one cluster. Its methods reject with a `StatusError`. */
export interface GrpcClient {
  /** The namespace of the kubeconfig's context, or `default`. */
  readonly namespace: string;
  /** The `host:port` that the next call tries first. */
  readonly currentServer: string;
  /** Returns a client of one resource. Without a namespace, it lists and watches all namespaces. */
  resource<T extends KubeObject>(resource: Resource<T>, namespace?: string): ResourceClient<T>;
  /** Applies objects by server-side apply, and does not wait. A failure has the details in `objects`. */
  apply(manifest: Manifest, options?: ApplyOptions): Promise<Applied[]>;
  /**
   * Releases a manifest or a compose file, and resolves once it has rolled out. Resumes on another server.
   * Rejects with a `RolloutError` if the rollout has failed, and with the code `Unknown` if its outcome is not known.
   */
  deploy(options: DeployOptions): Promise<DeployResult>;
  /** Returns a whole project to an earlier revision. Resumes and rejects as `deploy` does. */
  rollback(options: RollbackOptions): Promise<DeployResult>;
  /** Removes a whole project, by default without its volumes. Resumes and rejects as `deploy` does. */
  remove(options: RemoveOptions): Promise<DeployResult>;
  /** Resolves once an object has rolled out, or has a condition. Rejects with a `RolloutError` if it does not. */
  wait(resource: Resource, name: string, options?: WaitOptions): Promise<void>;
  /** Explains the state of an object, as `tri why` does. */
  why(resource: Resource, name: string, options?: WhyOptions): Promise<Diagnosis>;
  /** Yields the lines of a container's log. After a disconnect it resumes after the last line. */
  logs(options: LogOptions): AsyncGenerator<LogLine, void, undefined>;
  /** Runs a command in a container and returns its exit code. Never retried. */
  exec(options: ExecOptions): Promise<number>;
  /** Returns the health of each server. */
  health(options?: CallOptions): Promise<{ readonly server: string; readonly serving: boolean }[]>;
  /** Cancels all calls, and closes the connections. */
  close(): void;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface ResourceClient<T extends KubeObject> {
  get(name: string, options?: CallOptions): Promise<T>;
  /** Returns the objects of all pages. */
  list(options?: ListOptions): Promise<ObjectList<T>>;
  /** Yields the objects of a list, with one page in memory. Throws `Expired` if the list's version is compacted. */
  iterate(options?: ListOptions): AsyncGenerator<T, void, undefined>;
  /**
   * Yields changes. After a disconnect it resumes after the last event, on another server if necessary. Throws
   * `Expired` if events were compacted meanwhile: list again.
   */
  watch(options?: WatchOptions): AsyncGenerator<WatchEvent<T>, void, undefined>;
  patch(name: string, options: PatchOptions): Promise<T>;
  /** Deletes an object. `gone` is true if it was removed immediately, and false if it is still terminating. */
  delete(name: string, options?: DeleteOptions): Promise<{ readonly gone: boolean; readonly object: T }>;
  /** Sets and returns the replica count. If `current` is set, it must match the existing count. */
  scale(name: string, replicas: number, options?: CallOptions & { readonly current?: number }): Promise<number>;
}

/** YAML with one or more documents, JSON, an object, or an array of objects. */
export type Manifest = string | Uint8Array | object;

export interface ApplyOptions extends CallOptions {
  /** The namespace of objects that have none. Default: that of the client. */
  readonly namespace?: string | undefined;
  /** Default: `trireme`. */
  readonly fieldManager?: string | undefined;
  /** Takes ownership of fields that conflict with other managers. */
  readonly force?: boolean | undefined;
  /** Returns the results with their `diff`, and writes nothing. */
  readonly dryRun?: boolean | undefined;
  /** Default: 60,000. */
  readonly timeoutMs?: number | undefined;
}

/** The result for one object of a manifest. */
export interface Applied {
  /** Resource and group, e.g. `deployments.apps`. */
  readonly resource: string;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly outcome: "created" | "configured" | "unchanged";
  /** The object after the apply. Undefined if the caller may not read it, or the response has no room for it. */
  readonly object: KubeObject | undefined;
  /** The fields that a dry run would change. The values are JSON, or empty if the field is absent. */
  readonly diff: readonly { readonly path: string; readonly before: string; readonly after: string }[];
  readonly warnings: readonly string[];
}

/** A compose project. The server reads no file and no variable of its own for it. */
export interface Compose {
  /** The text of the compose file. Services name their images: nothing is built. */
  readonly file: string;
  /** The variables for `${NAME}`. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** The content of the files that it refers to, such as an `env_file`, by their relative paths. */
  readonly files?: Readonly<Record<string, string | Uint8Array>> | undefined;
  readonly profiles?: readonly string[] | undefined;
}

export interface RolloutOptions {
  /** The project or namespace. Default: the one that the compose file or manifest names, or that of the client. */
  readonly namespace?: string | undefined;
  /** How long the rollout may take before the server reports a failure. Default: 300. */
  readonly timeoutSeconds?: number | undefined;
  /** Rejects the call with the code `Cancelled`. The rollout continues. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the progress changes. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

export interface ReleaseOptions extends RolloutOptions {
  /** A request ID is executed at most once. Default: a random UUID. */
  readonly requestId?: string | undefined;
  /** Returns the changes, and writes nothing. */
  readonly dryRun?: boolean | undefined;
}

/** Has `manifest` or `compose`. With only `requestId`, the call follows that earlier request. */
export interface DeployOptions extends ReleaseOptions {
  readonly manifest?: Manifest | undefined;
  readonly compose?: Compose | undefined;
}

export interface RollbackOptions extends ReleaseOptions {
  readonly namespace: string;
  /** Default: the previous good revision. */
  readonly revision?: number | undefined;
}

export interface RemoveOptions extends ReleaseOptions {
  readonly namespace: string;
  /** Also deletes the volumes of the compose file and the claims that the manifests list, with their data. */
  readonly deleteVolumes?: boolean | undefined;
}

export interface DeployResult {
  readonly requestId: string;
  readonly namespace: string;
  /** One line for each change, for people. Empty if an earlier call has submitted the request. */
  readonly changes: readonly string[];
  readonly warnings: readonly string[];
  readonly message: string;
  /** The project's revision for this request. 0 for removals and dry runs. */
  readonly revision: number;
  /** The URLs of the project's hosts and published ports. */
  readonly urls: readonly string[];
}

export interface WaitOptions extends RolloutOptions {
  /** The type of a condition that must be True, e.g. `Established`. Default: the rollout of a workload or project. */
  readonly condition?: string | undefined;
}

export interface Progress {
  /** The present step, such as a backup or a rollback. */
  readonly message: string;
  readonly workloads: readonly Workload[];
}

/** The state of a compose service, or of a workload of a manifest. */
export interface Workload {
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
  readonly ready: number;
  readonly desired: number;
  /** For people, e.g. "pulling the image". */
  readonly status: string;
}

/** A cause of a failed rollout. */
export interface Problem {
  /** The ID that `tri explain` takes, e.g. `not-ready`. */
  readonly id: string;
  readonly kind: string;
  readonly name: string;
  readonly message: string;
  readonly fix: string;
}

export interface WhyOptions extends CallOptions {
  /** Default: that of the client. */
  readonly namespace?: string | undefined;
}

/** The state of one object, with the chain of its causes. */
export interface Diagnosis {
  /** `<kind>/<name>`, with the kind in lower case. */
  readonly object: string;
  readonly healthy: boolean;
  /** Continues a sentence that starts with `object`, such as "is not ready". */
  readonly message: string;
  readonly details: readonly string[];
  readonly causes: readonly Diagnosis[];
  /** `command` is for a shell. Its upper-case words are placeholders. */
  readonly fixes: readonly { readonly description: string; readonly command: string }[];
}

export interface ListOptions extends CallOptions {
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  /** `"0"` accepts possibly stale data from the server's cache. Default: the latest version. */
  readonly resourceVersion?: string | undefined;
  /** The maximum number of objects in a page. Default: as many as fit. `timeoutMs` applies to each page. */
  readonly pageSize?: number | undefined;
}

/** The objects of a resource at one version, from which a watch can start. */
export interface ObjectList<T> {
  readonly items: readonly T[];
  readonly resourceVersion: string;
}

export interface WatchOptions extends CallOptions {
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  /** Starts after this version. Default: starts with an ADDED event for each existing object. */
  readonly resourceVersion?: string | undefined;
}

export interface WatchEvent<T> {
  readonly type: "ADDED" | "MODIFIED" | "DELETED";
  readonly object: T;
  /** The version from which another watch can resume. Undefined for the objects that existed at the start. */
  readonly resourceVersion: string | undefined;
}

export interface PatchOptions extends CallOptions {
  readonly type: "json" | "merge" | "strategic" | "apply";
  /** A value, or its JSON. For the type `apply`, the object. */
  readonly patch: unknown;
  readonly subresource?: string | undefined;
  readonly fieldManager?: string | undefined;
  readonly force?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

export interface DeleteOptions extends CallOptions {
  readonly gracePeriodSeconds?: number | undefined;
  readonly propagationPolicy?: "Background" | "Foreground" | "Orphan" | undefined;
  /** Precondition: deletes only the object with this uid. */
  readonly uid?: string | undefined;
  readonly dryRun?: boolean | undefined;
}

export interface LogOptions extends CallOptions {
  readonly namespace: string;
  readonly pod: string;
  /** Default: the pod's only container. */
  readonly container?: string | undefined;
  /** Waits for new lines until the container exits. */
  readonly follow?: boolean | undefined;
  readonly tailLines?: number | undefined;
  readonly sinceSeconds?: number | undefined;
  /** Reads the log of the previous container instance. */
  readonly previous?: boolean | undefined;
}

export interface LogLine {
  /** RFC 3339 with nanoseconds. */
  readonly time: string;
  readonly text: string;
}

export interface ExecOptions extends CallOptions {
  readonly namespace: string;
  readonly pod: string;
  /** Default: the pod's only container. */
  readonly container?: string | undefined;
  readonly command: readonly string[];
  /** Data for the command's stdin, which is closed after the last chunk. Default: no stdin. */
  readonly stdin?: AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array> | undefined;
  readonly stdout?: ((data: Buffer) => void) | undefined;
  readonly stderr?: ((data: Buffer) => void) | undefined;
}
