import type {
  Alert,
  ConfigMap,
  EndpointSlice,
  Event,
  HorizontalPodAutoscaler,
  KubeObject,
  Lease,
  Node,
  NotificationChannel,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  Project,
  ProjectBackup,
  ProjectClone,
  ReplicaSet,
} from "@trireme/api";
import type { ClusterStatus, ListedCredential, MachineStatus } from "@trireme/contracts";
import type { LaterChange } from "./changes/later-changes.ts";
import type { Grade, Visit } from "./site.ts";
import type { Timers } from "./timers.ts";

/** The namespace whose report also has the alerts of the cluster. */
export const CLUSTER_NAMESPACE = "kube-system";

/** The observed state of one namespace. Times are milliseconds since the epoch. */
export interface HealthFacts {
  readonly namespace: string;
  readonly now: number;
  /** When this server started, unless the cluster was created then. The other machines may be starting as well. */
  readonly restartedAt?: number | undefined;
  /** With their `kind`, like the pods. */
  readonly workloads: readonly KubeObject[];
  readonly pods: readonly Pod[];
  readonly replicaSets: readonly ReplicaSet[];
  readonly claims: readonly PersistentVolumeClaim[];
  /** The volumes that are bound to the claims. */
  readonly volumes: readonly PersistentVolume[];
  /** The bytes that the project may use on each node, if it has a budget. */
  readonly diskBudget?: number | undefined;
  /** Only warnings. */
  readonly events: readonly Event[];
  readonly project?: Project | undefined;
  readonly backups: readonly ProjectBackup[];
  readonly clones: readonly ProjectClone[];
  readonly channels?: readonly NotificationChannel[];
  /** The ServiceAccounts of the project's users. */
  readonly accounts?: readonly KubeObject[];
  /** The lock of a command that moves the project between Docker and the cluster. */
  readonly moveLease?: Lease | undefined;
  /** Why the cluster does not roll back the release that has failed its probation. */
  readonly rollbackRefusal?: string | undefined;
  readonly autoscalers: readonly HorizontalPodAutoscaler[];
  readonly loads: readonly Load[];
  readonly routes: readonly Route[];
  readonly routeFaults: readonly RouteFault[];
  readonly certificates: readonly Certificate[];
  readonly servedHosts: readonly ServedHost[];
  readonly nodes: ReadonlyMap<string, Node>;
  /** By the name of a server or node. */
  readonly evidence: ReadonlyMap<string, Evidence>;
  readonly settings?: ConfigMap | undefined;
  /** The present alerts of {@link CLUSTER_NAMESPACE}. */
  readonly clusterAlerts: readonly Alert[];
  /** Only for {@link CLUSTER_NAMESPACE}. */
  readonly cluster?: ClusterFacts | undefined;
}

export interface ClusterFacts {
  readonly servers: NonNullable<EndpointSlice["endpoints"]>;
  readonly sample?: ServerSample | undefined;
  readonly disks: ReadonlyMap<string, Disk | undefined>;
  readonly backups?: readonly ProjectBackup[];
  readonly volumes: readonly PersistentVolume[];
  /** The certificates of people that have been used and are not revoked, including expired ones. */
  readonly clientCertificates?: readonly ListedCredential[];
}

/** What the monitors have recently reported about one machine. */
export interface Evidence {
  /** Undefined unless its monitor responds. */
  readonly status?: MachineStatus | undefined;
  /** Whether its monitor has responded to this leader, and no longer does. */
  readonly isSilent: boolean;
  /** How far its clock is ahead of the controller's, in milliseconds. */
  readonly offsetMs: number;
  /** Whether it has pods, and responds to the controller or to the pings of another node. */
  readonly arePodsReachable: boolean;
  /** The nodes to which it loses pings. */
  readonly brokenPaths: readonly string[];
}

/** The latest status of the servers. */
export interface ServerSample {
  readonly status?: ClusterStatus;
  /** The highest commit index of the sample before. */
  readonly committedBefore?: number;
  /** The code of the error, if the status cannot be read. */
  readonly problem?: string;
}

interface Disk {
  readonly usedBytes: number;
  readonly capacityBytes: number;
}

export interface Counts {
  readonly requests: number;
  readonly errors: number;
}

/** The demand on a Service that is not idle. Each figure is a mean over the last 6 s, or over the last 30 s. */
export interface Load {
  readonly selector: Readonly<Record<string, string>>;
  /** The requests per second that arrive, and those that are served while their visitor waits. */
  readonly arrivals: { readonly recent: number };
  readonly answers: { readonly recent: number; readonly long: number };
  /** The requests that wait or are in progress. */
  readonly open: { readonly recent: number };
}

/** A Service that visitors reach, through an Ingress or a published port. */
export interface Route {
  readonly service: string;
  readonly selector: Readonly<Record<string, string>>;
  /** Set if no pod or workload belongs to it: the application that is missing its endpoints. */
  readonly emptyIn?: string | undefined;
  /** The UIDs of the Ingresses through which the ingress proxy leads to it. */
  readonly ingresses?: readonly string[] | undefined;
  /** The requests through the ingress proxies within about 30 s. */
  readonly traffic?: { readonly requests: number; readonly errors: number; readonly latencyMs: number } | undefined;
  /** Those of the last 6 s. */
  readonly recent?: (Counts & { readonly failingPaths: readonly string[] }) | undefined;
  readonly probes: readonly Probed[];
}

/** The latest requests of the controller for one path of a route. */
export interface Probed {
  readonly path: string;
  /** The result for each pod, up to the first that has not failed. Empty until the first result. */
  readonly visits: readonly Pick<Visit, "status" | "grade">[];
  /** A lower grade is a failure. It is `silent` if the site has never responded, since it may have another protocol. */
  readonly required: Grade;
}

/** A fault that stops visitors before they reach a pod. The controller's own requests bypass it. */
export interface RouteFault {
  /** As `KIND/NAME`: an Ingress, or the Service of a published port. */
  readonly object: string;
  readonly message: string;
  /** The application of the object, and the Services that it leads to. */
  readonly application?: string | undefined;
  readonly services: readonly string[];
  /** Set if the fault is a certificate that the cluster orders itself: the name of its Secret. */
  readonly ordered?: string | undefined;
}

/** A host that needs a certificate. */
export interface ServedHost {
  readonly host: string;
  readonly secret: string;
  readonly hasSecret: boolean;
  /** Whether its Ingress requests certificates. */
  readonly isAutomatic: boolean;
  /** Whether the cluster has an issuer and manages the Secret. */
  readonly isOrdered: boolean;
  /** The name of the shared certificate that serves the host, or will serve it. */
  readonly sharedName?: string | undefined;
  /** The certificate that the proxies serve, unless that is the default one. */
  readonly certificate?: { readonly fromMs: number; readonly toMs: number; readonly coversHost: boolean } | undefined;
}

/** An ACME certificate that is missing, or due for renewal. */
export interface Certificate {
  readonly secret: string;
  /** Undefined for a shared certificate. */
  readonly ingress?: string | undefined;
  readonly hosts: readonly string[];
  /** Why a host does not lead to the cluster. */
  readonly obstacle?: string | undefined;
  /** Why its last order has failed. */
  readonly error?: string | undefined;
}

/** The input of every check. */
export interface Context extends HealthFacts {
  readonly timers: Timers;
  /** The time since the previous decision. */
  readonly elapsedMs: number;
  /** Whether a node is cordoned. */
  readonly isDraining: boolean;
  /** The alerts of the previous report, by id. */
  readonly raised: ReadonlyMap<string, Alert>;
  /** The last change of the project, unless that is its latest release. */
  readonly change?: LaterChange | undefined;
}

export interface Explanation {
  readonly reason?: string | undefined;
  readonly fix?: string | undefined;
  /** The id of the alert that explains the problem, if that is raised. */
  readonly cause?: string | undefined;
}

/** A problem that becomes an alert once it has lasted for `delayMs`. */
export interface Finding extends Pick<Alert, "id" | "type" | "severity" | "summary">, Explanation {
  readonly delayMs: number;
  /** Whether the delay also applies during a restart of the cluster. */
  readonly hasNoGrace?: boolean;
  /** When the problem began, if that is before it was first observed. */
  readonly since?: string | undefined;
}
