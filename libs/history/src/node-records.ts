/** What nodes keep about their present and past pods. An apiserver requests it from the nodes and merges the results. */

/** GET with a {@link LogQuery} returns a {@link LogPage}. Requires `get` on `pods/log` in the namespace. */
export const LOGS_PATH = "/trireme/v1/logs";

/** GET with a {@link PostMortemQuery} returns a {@link PostMortemList}. Requires `get` on `pods/log`, since it has log lines. */
export const POST_MORTEMS_PATH = "/trireme/v1/post-mortems";

/** GET with a {@link UsageQuery} returns a {@link UsageHistory}. Requires `list` on `pods` or `nodes` of `metrics.k8s.io`. */
export const USAGE_PATH = "/trireme/v1/usage";

/** GET with a {@link NamespaceQuery} returns a {@link TrafficHistory}. Requires the permission for the usage of pods. */
export const TRAFFIC_PATH = "/trireme/v1/traffic";

/** GET with a {@link NamespaceQuery} returns a {@link VolumeHistory}. Requires the permission for the usage of pods. */
export const VOLUME_USAGE_PATH = "/trireme/v1/volume-usage";

/** Selects present and past pods. */
export interface PodQuery {
  /** All namespaces if unset. */
  readonly namespace?: string | undefined;
  /** May be repeated: a pod matches if any selector does. Matches the labels that a pod had last. */
  readonly labelSelector?: readonly string[] | undefined;
  readonly pod?: string | undefined;
  /** The name of a pod, of its workload, or in one of its application labels. Finds the pods of a deleted workload. */
  readonly application?: string | undefined;
  readonly since?: number | undefined;
  readonly until?: number | undefined;
}

export interface LogQuery extends PodQuery {
  readonly container?: string | undefined;
  /** Only lines that contain this text, in any case. */
  readonly include?: string | undefined;
  /** The number of newest lines: 1,000 by default, at most 10,000. */
  readonly limit?: number | undefined;
}

/** The failed and slow requests of a Service are the log of this container, in a pod with its name and this suffix. */
export const REQUEST_LOG = { container: "requests", podSuffix: ".ingress" } as const;

export interface LogLine {
  /** RFC 3339 in UTC with nine fractional digits, so that times sort as text. */
  readonly time: string;
  readonly namespace?: string | undefined;
  readonly pod: string;
  readonly container: string;
  readonly stream: "stdout" | "stderr";
  /** Without the line break. */
  readonly text: string;
}

export interface LogPage {
  /** Oldest first. */
  readonly lines: readonly LogLine[];
  /** The selected pods, also those without matching lines. `removedAt` is set for a pod that no longer exists. */
  readonly pods: readonly {
    readonly namespace?: string | undefined;
    readonly name: string;
    readonly node: string;
    readonly removedAt?: number | undefined;
  }[];
  /** Whether older matching lines were left out. */
  readonly truncated: boolean;
  /** Reasons why lines may be missing, such as an unreachable node. */
  readonly problems: readonly string[];
}

/** The evidence of one abnormal end of a container. */
export interface PostMortem {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
  readonly node: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The pod's controller, such as a ReplicaSet. */
  readonly owner?: { readonly kind: string; readonly name: string } | undefined;
  /** The ConfigMaps and Secrets that the pod refers to. */
  readonly references: readonly { readonly kind: "ConfigMap" | "Secret"; readonly name: string }[];
  readonly image: string;
  readonly restartCount: number;
  readonly podCreatedAt?: number | undefined;
  /** The start of the container's latest instance that ran for ten minutes before it failed, which may be this one. */
  readonly lastStableStart?: number | undefined;
  readonly startedAt: number;
  readonly finishedAt: number;
  /**
   * As in a container's status: `Error`, `OOMKilled` or `StartError`. If the node killed the container: `Evicted`,
   * `DeadlineExceeded`, `LivenessProbeFailed`, `StartupProbeFailed` or `FailedPostStartHook`.
   */
  readonly reason: string;
  /** The message of an eviction or of a failed start, or the container's termination message. */
  readonly message?: string | undefined;
  readonly exitCode: number;
  /** Such as `SIGKILL`, if the exit code is that of a signal. */
  readonly signal?: string | undefined;
  /** Set if the kernel killed a process for lack of memory. */
  readonly outOfMemory?: { readonly limitBytes?: number | undefined; readonly peakBytes?: number | undefined };
  readonly lastLines: readonly string[];
  readonly probeFailures: readonly { readonly time: number; readonly probe: string; readonly message: string }[];
}

export interface PostMortemQuery extends PodQuery {
  /** The number of newest post-mortems: at most 200, which is the default. */
  readonly limit?: number | undefined;
}

export interface PostMortemList {
  /** Newest first, at most 200. */
  readonly items: readonly PostMortem[];
  readonly problems: readonly string[];
}

export interface UsageQuery extends PodQuery {
  /** The usage of this node, or of all nodes for `*`, instead of that of pods. */
  readonly node?: string | undefined;
}

export interface SeriesHistory<Field extends string> {
  /** The time of the first value of every series. */
  readonly start: number;
  readonly stepMs: number;
  /** At most 100. Values are null where nothing was measured. */
  readonly series: readonly ({
    readonly namespace?: string | undefined;
    readonly name: string;
  } & Readonly<Record<Field, readonly (number | null)[]>>)[];
  readonly problems: readonly string[];
}

/** A series for each pod or node. */
export type UsageHistory = SeriesHistory<"cpuMillicores" | "memoryBytes">;

/** Selects the Services or claims of a namespace, or of all. */
export type NamespaceQuery = Pick<PodQuery, "namespace" | "since" | "until">;

/**
 * A series for each Service that had requests through a proxy. Requests are those that were answered or have failed, and
 * errors are the failed ones. The mean and the 95th percentile measure the time until the response began or the visitor
 * left. Version 0.5.0 has recorded neither arrivals nor the percentile.
 */
export type TrafficHistory = SeriesHistory<
  "arrivalsPerSecond" | "requestsPerSecond" | "errorsPerSecond" | "latencyMs" | "p95Ms"
>;

/** A series for each claim whose volume is on a node's own disk. */
export type VolumeHistory = SeriesHistory<"usedBytes">;
