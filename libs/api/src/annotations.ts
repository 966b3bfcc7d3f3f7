/**
 * The table of Trireme's own annotations and labels. The history, undo, copies and NodeRestriction derive their lists
 * from it, and docs/reference/annotations.md is generated from its entries, comments and headings.
 *
 * It is one file, because a bundler omits a file whose constants a program does not use, and with it its entries.
 */
import type { Format, Kind, OwnKey, Rules, Writer } from "./own-key.ts";

export type { OwnKey };

const table: OwnKey[] = [];
export const OWN_KEYS: readonly OwnKey[] = table;

/** Returns the keys of the annotations that pass a test. */
export function ownAnnotations(test: (entry: OwnKey) => boolean): string[] {
  return table.filter((entry) => entry.field === "annotations" && test(entry)).map(({ key }) => key);
}

const addTo =
  (field: OwnKey["field"]) =>
  <K extends string>(key: K, on: Kind | Kind[], by: Writer | Writer[], format: Format, rules?: Rules): K => {
    table.push({ field, key, kinds: [on].flat(), writers: [by].flat(), format, ...rules });
    return key;
  };
const annotation = addTo("annotations");
const label = addTo("labels");

const PV = "PersistentVolume";
const PVC = "PersistentVolumeClaim";
const FILES: Kind[] = ["ConfigMap", "Secret"];
const UNRECORDED: Rules = { history: "omits" };
const COPIED: Rules = { clone: "keeps" };
const IF_SHARED: Rules = { clone: "keeps if shared" };

// Pods

/**
 * Delays the pod's start until other services of the project are up, such as `db=healthy,migrate=completed`. A name
 * stands for the workloads with that label `app.kubernetes.io/name`. The pod gets a scheduling gate while it waits.
 */
export const DEPENDS_ON = annotation("trireme.dev/depends-on", "Pod", "client", "list");
/**
 * With `true`, a node that cannot reach the servers [kills the pod](recovery.md#pods-that-request-fencing), so that it
 * does not run twice. With `false`, its volumes get no [automatic failover](storage.md#automatic-failover).
 */
export const FENCING = annotation("trireme.dev/fencing", "Pod", "user", "boolean");
/** Sets the [check of the site](releases.md#the-check-of-a-site), such as `shop.example/login 401`, or `false`. */
export const HEALTH_PROBE = annotation("trireme.dev/health-probe", "Pod", "user", "text");
/** The name that `hostname` prints in the pod's containers. It overrides `spec.hostname`, and may have dots. */
export const POD_HOSTNAME = annotation("trireme.dev/hostname", "Pod", "client", "name");
/** The name with a domain that `hostname -f` prints. */
export const POD_FQDN = annotation("trireme.dev/fqdn", "Pod", "client", "name");
/** The names that the pod's /etc/hosts maps to the address of its node, such as `host.docker.internal`. */
export const HOST_GATEWAY = annotation("trireme.dev/host-gateway", "Pod", "client", "list");
/** Marks a pod of `tri run`. Such a pod never counts as ready, so it gets none of the requests for its service. */
export const ONE_OFF = label("trireme.dev/one-off", "Pod", "client", "name");
/** Names a container whose first run writes no log. The first client that attaches receives all of its output. */
export const DIRECT_STREAMS = annotation("trireme.dev/direct-streams", "Pod", "client", "name");
/** The containers that are compose services of their own, and have joined the pod with `network_mode`. */
export const JOINED_SERVICES = annotation("trireme.dev/joined-services", "Pod", "client", "list");
/** The words of the command that prints the number of waiting jobs. An update of the pod cannot change the key. */
export const BACKLOG_COMMAND = annotation("trireme.dev/backlog-command", "Pod", "client", "JSON");
/** The pod's [anonymous volumes](volumes.md#anonymous-volumes), which a pod of `tri run` does not share. */
export const ANONYMOUS_VOLUMES = annotation("trireme.dev/anonymous-volumes", "Pod", "client", "list");
/** Pods with the same value share volumes. The cluster therefore places them on nodes that reach these volumes. */
export const VOLUME_GROUP_LABEL = label("trireme.dev/volume-group", "Pod", "client", "name");

// Containers

/** NAME is a container. It runs as the user with this name, which its image must define. */
export const RUN_AS_USERNAME = annotation("username.trireme.dev/", "Pod", "client", "name");
/** NAME is a container. The value lists its ulimits, such as `nofile=1024:4096,core=-1:-1`. */
export const ULIMITS = annotation("ulimits.trireme.dev/", "Pod", "client", "list");
/**
 * NAME is a container. It may open the listed devices without being privileged, such as `/dev/dri:rwm,/dev/fuse:rw`.
 * The container must mount each device as a `hostPath` volume, so Pod Security's check of `hostPath` applies.
 */
export const DEVICES = annotation("devices.trireme.dev/", "Pod", "client", "list");
/** NAME is a container. Its TCP health checks pass if one of these ports is open, such as `80,9229`. */
export const PROBE_PORTS = annotation("probe-ports.trireme.dev/", "Pod", "client", "list");
/**
 * NAME is a container. Exit code 0 does not restart it. With `complete` it then counts as ready, with `stop` not. The
 * pod stays in the phase Running, so that no controller replaces it.
 */
export const ON_SUCCESS = annotation("on-success.trireme.dev/", "Pod", "client", "text");
/**
 * NAME is a container. With `stop`, the container is not restarted after the exit codes 1 to 127. If a signal or a
 * reboot has ended the container, it does restart, and then also after these codes, since its dependencies may start
 * later. With a number, the container is not restarted after these codes once it has restarted that often.
 */
export const ON_FAILURE = annotation("on-failure.trireme.dev/", "Pod", "client", "text");
/** NAME is a container. Its `tmpfs` mounts are emptied when it restarts. */
export const EMPTY_TMPFS = annotation("empty-tmpfs.trireme.dev/", "Pod", "client", "boolean");
/** NAME is a `tmpfs` volume. Its mount options: `noexec`, `nosuid`, `nodev`, `mode=OCTAL`, `uid=ID`, `gid=ID`. */
export const TMPFS_OPTIONS = annotation("tmpfs.trireme.dev/", "Pod", "client", "list");
/** NAME is a container. Limits its processes and threads. The setting `pods.pids-limit` still limits the pod. */
export const PIDS_LIMIT = annotation("pids-limit.trireme.dev/", "Pod", "client", "text");
/** NAME is a container. The number of the signal that stops it, in place of the image's `STOPSIGNAL`. */
export const STOP_SIGNAL = annotation("stop-signal.trireme.dev/", "Pod", "client", "integer");
/** NAME is a container. The time at which `tri watch` last restarted the container. */
export const WATCH_RESTARTED = annotation("restarted.trireme.dev/", "Pod", "client", "time");

// Workloads and releases

/** If an update of the Deployment stalls, the cluster [restores its last pods](kubernetes.md#automatic-rollback). */
export const AUTO_ROLLBACK = annotation("trireme.dev/auto-rollback", "Deployment", "user", "boolean");
/** The ReplicaSet, which is one version of the Deployment's pods, to which `trireme.dev/auto-rollback` returns. */
export const STABLE_REPLICA_SET = annotation("trireme.dev/stable-replica-set", "Deployment", "controller", "name", {
  undo: "ignores",
});
/** Whether `one` of the workload's pods may write its volumes at a time, or `many`. */
export const WRITERS = annotation("trireme.dev/writers", "workload", ["user", "client"], "text");
/** `tri restart` of one of the listed services also restarts this service. */
export const RESTARTS_WITH = annotation("trireme.dev/restarts-with", "workload", "client", "list");
/**
 * Marks a service that `tri stop` has stopped. The value is the number of replicas that the service had before. A
 * DaemonSet is stopped with a node selector of this name, which no node matches.
 */
export const STOPPED = annotation("trireme.dev/stopped", "workload", "client", "text");
/** The compose keys that were edited in the web interface, such as `environment MODE,hosts`. `tri up` removes it. */
export const EDITED = annotation("trireme.dev/edited", "workload", "client", "list");
/** Marks a task of a compose file. The value changes with the task's image name, command and environment. */
export const JOB_DEFINITION = annotation("trireme.dev/definition", ["Job", "CronJob"], "client", "checksum");
/** Marks the objects that `tri compose convert` prints. Objects of `tri apply` do not store it. */
export const CONVERTED = annotation("trireme.dev/converted", "any kind", "client", "boolean");
/**
 * Marks an object of a [manifest](manifest-releases.md) with its service: a workload's name, or `KIND/NAME`. A new pod
 * with this key gets no traffic for 6 seconds while a pod of an earlier release serves.
 */
export const MANIFEST_SERVICE = annotation("trireme.dev/manifest", "any kind", ["apiserver", "controller"], "text");
/** No release or rollback deletes the object, because it existed before the project took it over, or owns claims. */
export const NEVER_PRUNED = annotation("trireme.dev/never-pruned", "any kind", "apiserver", "boolean");
/** Changes with the Secrets and ConfigMaps that the pod uses, so that a change of them replaces the pod. */
export const CONFIG_CHECKSUM = annotation("trireme.dev/config-checksum", "Pod", "client", "checksum");
/** Identifies the content that a release gave to mounted files, so that a pod gets no files of another release. */
export const FILES_CHECKSUM = annotation("trireme.dev/files-checksum", ["Pod", ...FILES], "client", "list");
/** Marks an immutable object whose name ends in a checksum of its content. The value is the name without that. */
export const VERSION_OF = annotation("trireme.dev/version-of", FILES, "client", "name");
/** Marks the Secrets that `tri secret set` writes. */
export const SECRET_LABEL = label("trireme.dev/secret", "Secret", "client", "boolean");
/** Marks a pod of a compose service. Once ready, it gets no traffic for this many seconds while older pods serve. */
export const WARM_UP_SECONDS = annotation("trireme.dev/warm-up-seconds", "Pod", ["client", "controller"], "integer");
/** Marks a pod of a rollback or a restart. It may take over from an old pod within `trireme.dev/warm-up-seconds`. */
export const PROVEN = annotation("trireme.dev/proven", "Pod", "controller", "boolean");
/** Marks the replacement of a pod that has completed. Its containers count as completed, and do not start. */
export const COMPLETED = annotation("trireme.dev/completed", "Pod", "controller", "boolean");
/**
 * When the pod's replacement was requested. The pod is deleted once all replicas serve without it. The request expires
 * after five minutes.
 */
export const LEAVING = annotation("trireme.dev/leaving", "Pod", ["client", "controller"], "time");
/** Marks a [single worker](releases.md#single-workers), which is replaced once it stops or its node is lost. */
export const SINGLETON = annotation("trireme.dev/singleton", "Pod", "client", "boolean");
/** The seconds that the pod's health checks allow for its start. */
export const START_SECONDS = annotation("trireme.dev/start-seconds", "Pod", "client", "integer");
/** While no pod of the Service is ready, this pod receives traffic as long as it runs. */
export const SERVE_UNREADY = annotation("trireme.dev/serve-unready", "Pod", "client", "boolean");
/** NAME is a port of a Service. The value is the pod's own port for it, which stays while a release changes it. */
export const TARGET_PORT = annotation("target-port.trireme.dev/", "Pod", "client", "integer");
/** The revisions of a deleted Project object. A Project that is created again takes them over from here. */
export const ADOPTED_REVISIONS = annotation("trireme.dev/revisions", "Project", "client", "JSON");
/** The records of requests to the gRPC method `Deploy`, by which a server resumes them. */
export const REQUESTS = annotation("trireme.dev/requests", "Project", "apiserver", "JSON", {
  history: "omits",
  undo: "drops",
  clone: "drops",
});

// Services and networks

/** The Service's address also forwards the ports that it does not list. If no pod is ready, unready pods serve. */
export const ALL_PORTS = annotation("trireme.dev/all-ports", "Service", "client", "boolean");
/** NAME is a port and a version of pods, as in `8080-TCP.5d8f7c`. These pods keep this `targetPort` in a release. */
export const KEPT_PORT = annotation("kept-port.trireme.dev/", "Service", "controller", "integer");
/**
 * If two Services of a namespace have `true`, the pods of one resolve the name of the other to its ready pods, and not
 * to its stable address. With any value, DNS also has the names that Docker gives to containers, such as `shop-web-1`.
 */
export const POD_ADDRESSES = annotation("trireme.dev/pod-addresses", "Service", "client", "boolean");
/** Additional DNS names within the namespace, such as `my_db,db.internal`. */
export const DNS_ALIASES = annotation("trireme.dev/dns-aliases", "Service", "client", "list");
/**
 * The address on which the nodes publish the Service's ports: `0.0.0.0`, loopback, or one of its `externalIPs`. A node
 * prefers its own pods, which then see the client's address.
 */
export const HOST_IP = annotation("trireme.dev/host-ip", "Service", "client", "text", { clone: "keeps if published" });
/** The published TCP ports of the Service that the nodes also serve over [IPv6](networks.md#ipv6), as in `80,443`. */
export const IPV6_PORTS = annotation("trireme.dev/ipv6-ports", "Service", ["user", "client"], "list", {
  clone: "keeps if published",
});
/** In a project that needs [grants](users.md#quota-and-grants), only these ports are also published on 127.0.0.1. */
export const LOOPBACK_PORTS = annotation("trireme.dev/loopback-ports", "Service", "apiserver", "list");
/** With `even`, pods get HTTP requests in turn. By default (`least-busy`), the pod with the fewest requests does. */
export const LOAD_BALANCING = annotation("trireme.dev/load-balancing", "Service", "user", "text");
/** The port whose HTTP requests are counted and [balanced](kubernetes.md#balance-the-requests-between-pods). */
export const HTTP_PORT = annotation("trireme.dev/http-port", "Service", "user", "integer");
/** Requests to this Service count as requests to the named Service, if both have the same pods and HTTP port. */
export const ALIAS_OF = annotation("trireme.dev/alias-of", "Service", "client", "name");
/** The number of requests that a node's proxy sends to each pod at once. The others wait in its queue. */
export const REQUESTS_PER_POD = annotation("trireme.dev/requests-per-pod", "Service", "user", "integer");
/** The nodes' proxies reserve room for this many pods, so that they need not reload when the Service grows. */
export const EXPECTED_PODS = annotation("trireme.dev/expected-pods", "Service", "user", "integer");
/** Since when new connections to the Service [wait](releases.md#visitors-wait) for the successor of its last pod. */
export const WAITING_SINCE = annotation("trireme.dev/waiting-since", "EndpointSlice", "controller", "time");
/** How long new connections to the Service last waited for a pod. `31` means that the wait reached its limit. */
export const LAST_WAIT_SECONDS = annotation("trireme.dev/last-wait-seconds", "EndpointSlice", "controller", "integer");
/** The networks that the pods share with other projects, which then resolve the Service by its short name. */
export const NETWORKS = annotation("trireme.dev/networks", "Service", "client", "list", { clone: "drops" });
/** NAME is a [shared network](ports.md#external-networks). Marks its pods, and the namespaces admitted to it. */
export const NETWORK_LABEL = label("network.trireme.dev/", ["Pod", "Namespace"], ["user", "client"], "boolean", {
  clone: "drops",
});
/** `tri cluster verify` has created the namespace, and deletes it. */
export const VERIFY_LABEL = label("trireme.dev/verify", "Namespace", "client", "boolean");
/** The pods of the namespace may connect to the [closed services](ports.md#projects-are-closed) of all projects. */
export const REACHES_PROJECTS = label("trireme.dev/reaches-projects", "Namespace", "user", "boolean");
/** The policy also admits all clients to the ports in a pod's annotations `target-port.trireme.dev/NAME`. */
export const ADMITS_PUBLISHED = annotation("trireme.dev/admits-published-ports", "NetworkPolicy", "client", "boolean");

// Ingresses

/** NAME is one of [Trireme's own options](ingresses.md#annotations) of the ingress proxy, such as `compression`. */
export const PROXY_PREFIX = annotation("ingress.trireme.dev/", "Ingress", ["user", "client"], "text");
/** The other namespaces that may use the Service for [authentication](ingresses.md#external-authentication), or `*`. */
export const AUTH_NAMESPACES = annotation("ingress.trireme.dev/auth-namespaces", "Service", "user", "list");
/** Requests [certificates](ingresses.md#certificates-for-an-ingress), as does `kubernetes.io/tls-acme`. */
export const OWN_TLS_ACME = annotation("trireme.dev/tls-acme", "Ingress", "user", "boolean", {
  clone: "keeps if allowed",
});
/** [Rolls back](health.md#roll-back-automatically) a release under which clearly more requests fail than before. */
export const ROLLBACK_ON_ERRORS = annotation("trireme.dev/rollback-on-errors", "Ingress", "user", "boolean");
/** Lets a release [remove](releases.md#passwords-and-allow-lists) the `password`, the `allow_list`, or both. */
export const UNRESTRICTED = annotation("trireme.dev/unrestricted", "Ingress", "user", "text");
/** The `defaultBackend` of the Ingress serves only the host names in its rules, and no unknown host names. */
export const OWN_HOSTS_ONLY = annotation("trireme.dev/own-hosts-only", "Ingress", "apiserver", "boolean");
/** The Ingress was not for Trireme's proxy, so the API did not check whether other projects own its host names. */
export const UNCHECKED_HOSTS = annotation("trireme.dev/unchecked-hosts", "Ingress", "apiserver", "boolean");
/**
 * Identifies the cluster's account at the certificate issuer. The ingress proxies answer challenges with it. They
 * respond to any HTTP-01 challenge with `TOKEN.THUMBPRINT` (RFC 8555, 8.1).
 */
export const ACME_THUMBPRINT = annotation("trireme.dev/acme-thumbprint", "Service", "controller", "text");
/** The URL of the certificate's issuer. The cluster's own certificates overwrite no Secret that lacks this key. */
export const ACME_ISSUED = annotation("trireme.dev/acme", "Secret", "controller", "text");

// Claims of projects

export const VOLUME_ANNOTATIONS = {
  /** The volume or folder in the compose file, such as `volume:data`, `folder:./data` or `anonymous:db:/data`. */
  source: annotation("trireme.dev/volume-source", PVC, "client", "lines", COPIED),
  /** The mounts whose data the claim holds, each as `SERVICE:PATH` with the path in the container. */
  mounts: annotation("trireme.dev/volume-mounts", PVC, "client", "lines", COPIED),
  /** All claims of the pods in the claim's `trireme.dev/volume-group`. The pods run only where all are accessible. */
  group: annotation("trireme.dev/group-claims", PVC, "client", "lines", COPIED),
  /** The path, if the claim is a file or folder of a node. */
  folder: annotation("trireme.dev/volume-folder", PVC, "client", "text", IF_SHARED),
  /** The node with the folder. Absent if all nodes run on one machine. */
  node: annotation("trireme.dev/volume-node", PVC, "client", "name", IF_SHARED),
  /** `SERVER:PATH`, if the claim is an NFS export. */
  nfs: annotation("trireme.dev/volume-nfs", PVC, "client", "text", IF_SHARED),
  /** The checksum that the files on your computer had at the last `tri up` or `tri apply`. */
  checksum: annotation("trireme.dev/volume-checksum", PVC, "client", "checksum", COPIED),
  /** Several pods may write the volume. A [move](storage.md#move-a-volume-to-another-class) can then share it. */
  shareable: annotation("trireme.dev/volume-shareable", PVC, "client", "boolean", COPIED),
} as const;
/**
 * `pending` or `switching` while the first or a later import of files fills the volume, and then `complete`. `tri up`
 * starts no pod on the volume before it is `complete`.
 */
export const IMPORT_STATE = annotation("trireme.dev/import", PVC, ["client", "controller"], "text");
/**
 * During a move from Docker: `copying` while Docker has the valid data, `unconfirmed` if either side may have it. With
 * `copying`, the next `tri up` copies the data again. With `unconfirmed`, it stops.
 */
export const MOVE_STATE = annotation("trireme.dev/move", PVC, "client", "text");
/** Identifies the content of the folder that `tri up` has copied into the volume, to detect later changes. */
export const IMPORT_FINGERPRINT = annotation("trireme.dev/import-fingerprint", PVC, "client", "checksum");
/** All mounts have been read-only since `tri up` copied the folder, so a later `tri up` may overwrite the volume. */
export const IMPORT_READ_ONLY = annotation("trireme.dev/import-read-only", PVC, "client", "boolean");

// Volumes

/** The [access modes](storage.md#access-modes) that volumes of the class support, such as `ReadWriteMany`. */
export const ACCESS_MODES = annotation("trireme.dev/access-modes", "StorageClass", "user", "list");
/** Whether a node can no longer write a volume that the driver has detached. See [failover](storage.md#failover). */
export const DETACH_FENCES = annotation("trireme.dev/detach-fences", "CSIDriver", "user", "boolean");
/** The unique name of the attachment's volume, since its PersistentVolume can be moved or deleted. */
export const ATTACHED_VOLUME = annotation("trireme.dev/volume", "VolumeAttachment", "controller", "text");
/** Nodes mount the hostPath volume read-only for every pod, and no import replaces it. */
export const READ_ONLY_FOLDER = annotation("trireme.dev/read-only", PV, ["client", "controller"], "boolean");
/** The folder [belongs to one project](volumes.md#a-folder-belongs-to-one-project). No second project may write it. */
export const EXCLUSIVE_FOLDER = annotation("trireme.dev/exclusive", PV, "client", "boolean");
/** The claim's volume has `trireme.dev/read-only`, so a restore of the project leaves the folder alone. */
export const READ_ONLY_CLAIM = annotation("trireme.dev/read-only-claim", PVC, "controller", "boolean", {
  history: "omits",
  undo: "ignores",
});
/** The disk space that the volume uses, within a few percent. Its node measures it, and its claim gets the value. */
export const USED_BYTES = annotation("trireme.dev/used-bytes", [PV, PVC], ["node", "controller"], "integer", {
  history: "omits",
  undo: "ignores",
});
/** The volume's folder has existed, so a missing folder means lost data. */
export const VOLUME_HAS_DATA = annotation("trireme.dev/has-data", PV, ["node", "controller", "client"], "boolean");
/** The UID of the deleted object that `tri undo` has created again. A claim gets its old volume back by this UID. */
export const RESTORED_FROM = annotation("trireme.dev/restored-from", [PVC, "Namespace"], "client", "text");
/** Identifies the namespace of the volume's claim. `tri undo` gives the volume back only to that namespace. */
export const VOLUME_NAMESPACE = annotation("trireme.dev/namespace-uid", PV, "controller", "text");
/** When the volume's claim was found deleted. The key is removed when a claim gets the volume again. */
export const VOLUME_RELEASED_AT = annotation("trireme.dev/released-at", PV, "controller", "time");
/** The size that the volume's claim has requested. A storage driver may have made the volume larger. */
export const VOLUME_REQUESTED = annotation("trireme.dev/requested-storage", PV, "controller", "quantity");
/** Set before the node removes the data of a volume whose claim was deleted, to free disk space. */
export const VOLUME_DISCARDED = annotation("trireme.dev/discarded", PV, "node", "boolean");

// Restores, imports and moves

/** Set by Ctrl-C. Cancels a restore that has not replaced the data yet, or a release that waits for its backup. */
export const CANCEL = annotation("trireme.dev/cancel", ["Project", "ProjectRestore"], "client", "text", UNRECORDED);
/** Names a claim. In place of that claim's data, the pod mounts a separate folder that receives an import. */
export const UPLOAD_FOR = annotation("trireme.dev/upload-for", "Pod", "client", "name");
/** Marks the pods that copy a volume. The value is `import`, `export` or `mount`. */
export const COPY_LABEL = label("trireme.dev/volume-copy", "Pod", ["client", "controller"], "text");

// Standbys

/** The pods are the primary and the [standbys](standbys.md) of one database. Each has this claim's data on its node. */
export const REPLICATED_CLAIM = annotation("trireme.dev/replicated-claim", "Pod", "client", "name");
/** The number of standbys. A release that changes the number first stops all pods of the database. */
export const STANDBYS_LABEL = label("trireme.dev/standbys", "Pod", "client", "integer");
/** The ID of the pod's generation, which is a set of a primary and its standbys that started from the same data. */
export const GENERATION = annotation("trireme.dev/generation", "Pod", "controller", "text", UNRECORDED);
/** Marks the pod from whose data the other pods of its generation start, until the generation has had a primary. */
export const SEED = annotation("trireme.dev/seed", "Pod", "controller", "boolean", UNRECORDED);
/** The name by which Patroni, the program that elects the primary, finds the pods and the state of a generation. */
export const SCOPE_LABEL = label("trireme.dev/scope", ["Pod", "Endpoints"], "controller", "name");
/** The role that Patroni reports for the pod. It does not decide which pod receives connections. */
export const PATRONI_ROLE_LABEL = label("trireme.dev/patroni-role", "Pod", "client", "name");
/** The pod that Patroni has elected as the primary most recently. */
export const LAST_HOLDER = annotation("trireme.dev/last-holder", "Endpoints", "apiserver", "name");

// Backups

/** Backups omit the volume. Set the key on the claim, from which the cluster copies it to the PersistentVolume. */
export const BACKUP_EXCLUDED = annotation(
  "backup.trireme.dev/excluded",
  [PVC, PV],
  ["user", "client", "controller"],
  "boolean",
);
/** A time such as `2m`. A [failover to the volume's copy](max-loss.md) may discard the writes of at most that time. */
export const MAX_LOSS = annotation("trireme.dev/max-loss", [PVC, PV], ["user", "client", "controller"], "text");
/** Why the last backup has reached only one of its two destinations, which are another node and the repository. */
export const BACKUP_PROBLEM = annotation("backup.trireme.dev/problem", PV, "node", "text");
/** With `true`, backups include a `hostPath` volume. With `false`, they omit it, or a CSI or NFS volume. */
export const BACKUP_FOLDER = annotation("backup.trireme.dev/folder", PV, ["user", "client"], "boolean");
/** The node that backs up a volume of a storage driver (CSI) or an NFS server. The data is not on that node. */
export const BACKUP_NODE = annotation("backup.trireme.dev/node", PV, "controller", "name");
/** Lets the volume be restored from the backups of another volume, `PROJECT/VOLUME`. Tenants cannot write it. */
export const RESTORE_SOURCE = annotation("backup.trireme.dev/restore-source", PV, ["user", "controller"], "text");
/** With `false`, the cluster does not [verify](backups.md#periodic-verification) the backups of the project. */
export const BACKUP_VERIFY = annotation("backup.trireme.dev/verify", "workload", "client", "boolean");
export const BACKUP_HOOKS = {
  /** The command that runs before a backup: a JSON array, or a shell command line. */
  pre: annotation("backup.trireme.dev/pre-command", "Pod", ["user", "client"], "text"),
  /** The command that runs after a backup. */
  post: annotation("backup.trireme.dev/post-command", "Pod", ["user", "client"], "text"),
  /** The command that runs in a [verification](backups.md#verify-the-backups), once its clone is healthy. */
  check: annotation("backup.trireme.dev/check-command", "Pod", ["user", "client"], "text"),
  /** The container that runs these commands. The default is the first. */
  container: annotation("backup.trireme.dev/container", "Pod", ["user", "client"], "name"),
} as const;
/** On `trireme-settings`: when the cluster's state was last saved in the repository. */
export const CLUSTER_SAVED = annotation(
  "backup.trireme.dev/cluster-saved",
  "ConfigMap",
  ["client", "controller"],
  "time",
  UNRECORDED,
);
/** On `trireme-settings`: when the deletion of expired backups last succeeded. */
export const PRUNED = annotation("backup.trireme.dev/pruned", "ConfigMap", "apiserver", "time", UNRECORDED);
/** On `trireme-settings`: why the last deletion of expired backups failed. */
export const PRUNE_PROBLEM = annotation("backup.trireme.dev/prune-problem", "ConfigMap", "apiserver", "text");

// Clones

/** Marks the Namespace and volumes of a [clone](clones.md), and names its ProjectClone object. It cannot be changed. */
export const COPY_MARK = annotation("trireme.dev/copy", ["Namespace", PV], ["controller", "apiserver"], "JSON");
/** Removed once a clone has its data. Until then, no pod of the clone can be created. */
export const COPY_RESTORING = annotation("trireme.dev/copy-restoring", "Namespace", "controller", "boolean");
/** An administrator has requested the clone, or has accepted the clone of a user. Only the API server can set it. */
export const COPY_CONFIRMED = annotation("trireme.dev/copy-confirmed", "ProjectClone", "apiserver", "boolean");
/** Marks the permissions that a clone inherits from its original project. */
export const INHERITED_LABEL = label("trireme.dev/inherited", "RoleBinding", "controller", "boolean");

// Tenants and users

/**
 * The project's [grants](users.md#quota-and-grants): the ports that it may publish besides node ports, and the system
 * priorities that it may use, such as `8080/TCP,system-node-critical`. Without the key, a project needs no grants.
 */
export const GRANTS = annotation("trireme.dev/grants", "Namespace", ["user", "client"], "list", COPIED);
/** The space that the project's objects may take in the cluster's state. It applies only with `trireme.dev/grants`. */
export const STORE_BUDGET = annotation("trireme.dev/store-budget", "Namespace", "user", "quantity", COPIED);
/** The memory that the pods of a project and its clones may use on each node, or `none`. */
export const MEMORY_BUDGET = annotation("trireme.dev/memory-budget", "Namespace", ["user", "client"], "quantity");
/** The number of CPUs that the pods of a project and its clones may use on each node, or `none`. */
export const CPU_BUDGET = annotation("trireme.dev/cpu-budget", "Namespace", ["user", "client"], "quantity");
/** The disk space that the volumes and pods of a project and its clones may use on each node, or `none`. */
export const DISK_BUDGET = annotation("trireme.dev/disk-budget", "Namespace", ["user", "client"], "quantity");
/** New pods of a project and its clones get a [user namespace](users.md#user-namespaces) if their node supports it. */
export const USER_NAMESPACES = annotation("trireme.dev/user-namespaces", "Namespace", ["user", "client"], "boolean");
/** The name of a user of `tri user add`. */
export const USER_LABEL = label("trireme.dev/user", ["ServiceAccount", "RoleBinding"], "client", "name");
/** The project of a user. */
export const PROJECT_LABEL = label("trireme.dev/project", ["ServiceAccount", "RoleBinding"], "client", "name");
/** The role of a user, such as `edit`. On a pod of a database with standbys, `primary` marks the primary. */
export const ROLE_LABEL = label(
  "trireme.dev/role",
  ["ServiceAccount", "RoleBinding", "Pod"],
  ["client", "apiserver"],
  "name",
);
/** When the token of a user expires. */
export const EXPIRES_ANNOTATION = annotation("trireme.dev/expires", "ServiceAccount", "client", "time");
/** The credentials that have requested the user's token. `tri user list` shows whether one of them is revoked. */
export const REQUESTERS = annotation("trireme.dev/requesters", "ServiceAccount", "client", "JSON");

// Machines

/** Marks the ConfigMap in which the cluster records one of its machines. The value is the machine's role. */
export const HOST_LABEL = label("trireme.io/host", "ConfigMap", "apiserver", "text");
/** On the ConfigMap of a machine: the destination at which `tri` reaches the machine with ssh. */
export const SSH_ANNOTATION = annotation("trireme.dev/ssh", "ConfigMap", "client", "text");
/** The node's WireGuard public key. Only the node itself can set it. */
export const WIREGUARD_KEY = annotation("trireme.dev/wireguard-public-key", "Node", "node", "text");
/** The programs that the agent found at its start, such as `containerd=2.1.9,runc=1.3.6+ds1-1`. */
export const RUNTIME_RELEASES = annotation("trireme.dev/runtime-releases", "Node", "node", "list");
/** The addresses of the machine, and the sockets on which other programs listen. */
export const HOST_SOCKETS = annotation("trireme.dev/host-sockets", "Node", "node", "JSON");
/** The folder of the node that contains the volumes on its own disk. */
export const LOCAL_PATH_ROOT = annotation("trireme.dev/local-path-root", "Node", "node", "text");
/**
 * The agent's version, its `nodes.fencing-seconds`, and the UIDs of the pods that it kills when it is cut off. The
 * version invalidates the list after a downgrade to an agent that does not maintain it.
 */
export const FENCED_PODS = annotation("trireme.dev/fenced-pods", "Node", "node", "text");
/** Old folders of volumes that the node keeps, because their writes may exist nowhere else. Each is `VOLUME/ID`. */
export const SET_ASIDE = annotation("trireme.dev/set-aside", "Node", "node", "list");
/** The node's folders whose [epoch](../concepts/glossary.md#data) is later than their volume's, as `VOLUME=EPOCH`. */
export const NEWER_FOLDERS = annotation("trireme.dev/newer-folders", "Node", "node", "list", UNRECORDED);
/** The node's folders with the data of volumes that the cluster no longer lists. */
export const ORPHANED_FOLDERS = annotation("trireme.dev/orphaned-folders", "Node", "node", "list", UNRECORDED);
/** Each [second database server](volumes.md#a-second-server) on a folder, as `POD/VOLUME/PID/CONTAINER/OTHER_POD`. */
export const SECOND_SERVERS = annotation("trireme.dev/second-servers", "Node", "node", "list", UNRECORDED);
/** The UIDs of the Ingresses whose configuration the node's ingress proxy rejects. */
export const REJECTED_INGRESSES = annotation("trireme.dev/rejected-ingresses", "Node", "node", "list", UNRECORDED);
/** Shows that the node has compared its folders with the cluster's volumes since a restore of the cluster's state. */
export const FOLDERS_CHECKED = annotation("trireme.dev/folders-checked", "Node", "node", "integer", UNRECORDED);
/** Set just before the agent restarts. The new agent removes it when it registers. */
export const AGENT_RESTARTING = annotation("trireme.dev/agent-restarting", "Node", "client", "boolean");
/**
 * The progress of a drain or shutdown: `Requested`, `Moving` while pods and volumes move to other nodes, `Finished`,
 * and in a shutdown `Copied` after the last copies of the volumes that stay. The node takes no new pods meanwhile.
 */
export const HAND_OVER = annotation(
  "trireme.dev/hand-over",
  "Node",
  ["client", "controller", "node"],
  "text",
  UNRECORDED,
);
/** A new value makes the node fetch the cluster's certificate authorities, and renew its own certificates. */
export const REFRESH_REQUESTED = annotation("trireme.dev/certificates-requested", "Node", "client", "text");
/** The last value of `trireme.dev/certificates-requested` that the agent has completed. */
export const REFRESH_COMPLETED = annotation("trireme.dev/certificates-refreshed", "Node", "node", "text");
/** On the Lease of a node: which versions of the Services' lists of pods the node uses to forward traffic. */
export const APPLIED_SLICES = annotation("trireme.dev/applied-endpointslices", "Lease", "node", "JSON");
/** The public key with which the cluster's programs verify the notifications of changes that the servers send. */
export const STREAM_KEY_ANNOTATION = annotation("trireme.dev/stream-key", "Lease", "apiserver", "text");
