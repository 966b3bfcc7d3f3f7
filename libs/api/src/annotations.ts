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
 * Delays the start until other services are up, such as `db=healthy,migrate=completed`. A service is the set of
 * workloads in the namespace with that `app.kubernetes.io/name`. Admission adds a scheduling gate of the same
 * name, and a controller removes it. Manifests lack the gate, because no other cluster would remove it.
 */
export const DEPENDS_ON = annotation("trireme.dev/depends-on", "Pod", "client", "list");
/** With `true`, a node that loses the control plane kills the pod. `false` disables all fencing. */
export const FENCING = annotation("trireme.dev/fencing", "Pod", "user", "boolean");
/** The check of the pod's site: any of a host, a path and a status, as in `shop.example/login 401`, or `false`. */
export const HEALTH_PROBE = annotation("trireme.dev/health-probe", "Pod", "user", "text");
/** The host name that containers get in place of `spec.hostname`, which a StatefulSet overwrites. It may have dots. */
export const POD_HOSTNAME = annotation("trireme.dev/hostname", "Pod", "client", "name");
/** The name with a domain that `hostname -f` prints. */
export const POD_FQDN = annotation("trireme.dev/fqdn", "Pod", "client", "name");
/** The names that the pod's /etc/hosts maps to the address of its node, such as `host.docker.internal`. */
export const HOST_GATEWAY = annotation("trireme.dev/host-gateway", "Pod", "client", "list");
/** Marks a pod of `tri run`. No controller sets its readiness gate of the same name, so Services send it nothing. */
export const ONE_OFF = label("trireme.dev/one-off", "Pod", "client", "name");
/**
 * Names a container whose first run writes no log. The first client that attaches by WebSocket or gRPC receives its
 * whole output and its exit code, even if it has exited.
 */
export const DIRECT_STREAMS = annotation("trireme.dev/direct-streams", "Pod", "client", "name");
/** The containers that are compose services of their own, and have joined the pod with `network_mode`. */
export const JOINED_SERVICES = annotation("trireme.dev/joined-services", "Pod", "client", "list");
/**
 * The command that prints the number of waiting jobs, as a list of words. It runs in the first container. An update of
 * the pod cannot add, change or remove it.
 */
export const BACKLOG_COMMAND = annotation("trireme.dev/backlog-command", "Pod", "client", "JSON");
/** The volumes that no second pod of the service may mount. */
export const ANONYMOUS_VOLUMES = annotation("trireme.dev/anonymous-volumes", "Pod", "client", "list");
/** Pods with the same value share volumes, and have an affinity for each other until one of these is local. */
export const VOLUME_GROUP_LABEL = label("trireme.dev/volume-group", "Pod", "client", "name");

// Containers

/** Ends in a container's name. The value is a user that the image defines. */
export const RUN_AS_USERNAME = annotation("username.trireme.dev/", "Pod", "client", "name");
/** Ends in a container's name. The value has its limits, such as `nofile=1024:4096,core=-1:-1`. */
export const ULIMITS = annotation("ulimits.trireme.dev/", "Pod", "client", "list");
/**
 * Ends in a container's name. The value lists mounts of hostPath volumes that are devices, with their permissions, such
 * as `/dev/dri:rwm,/dev/fuse:rw`. The container may then open them without being privileged. It has no effect on other
 * volumes, so Pod Security restricts it through its check of hostPath.
 */
export const DEVICES = annotation("devices.trireme.dev/", "Pod", "client", "list");
/** Ends in a container's name. Its TCP probes pass if one of these ports is open, such as `80,9229`. */
export const PROBE_PORTS = annotation("probe-ports.trireme.dev/", "Pod", "client", "list");
/**
 * Ends in a container's name. After exit code 0 the container is not restarted, and its pod stays in the phase Running,
 * so that no controller replaces it. With `complete` it counts as ready, with `stop` it does not.
 */
export const ON_SUCCESS = annotation("on-success.trireme.dev/", "Pod", "client", "text");
/**
 * Ends in a container's name. With `stop`, the container is not restarted after the exit codes 1 to 127. A container
 * that a signal or a reboot has ended restarts, and then also after errors, since its dependencies may start later. With
 * a number, it is not restarted after these codes once it has restarted that often.
 */
export const ON_FAILURE = annotation("on-failure.trireme.dev/", "Pod", "client", "text");
/** Ends in a container's name. Its volumes in memory are emptied when it restarts. */
export const EMPTY_TMPFS = annotation("empty-tmpfs.trireme.dev/", "Pod", "client", "boolean");
/** Ends in the name of a volume in memory. Lists `noexec`, `nosuid`, `nodev`, `mode=OCTAL`, `uid=ID` and `gid=ID`. */
export const TMPFS_OPTIONS = annotation("tmpfs.trireme.dev/", "Pod", "client", "list");
/** Ends in a container's name. Its maximum of processes and threads, within the setting `pods.pids-limit`. */
export const PIDS_LIMIT = annotation("pids-limit.trireme.dev/", "Pod", "client", "text");
/** Ends in a container's name. The number of the signal that stops it, in place of that of its image. */
export const STOP_SIGNAL = annotation("stop-signal.trireme.dev/", "Pod", "client", "integer");
/** Ends in a container's name. The time at which `tri watch` last restarted the container. */
export const WATCH_RESTARTED = annotation("restarted.trireme.dev/", "Pod", "client", "time");

// Workloads and releases

/** A rollout that exceeds `progressDeadlineSeconds` returns to the last template that was completely available. */
export const AUTO_ROLLBACK = annotation("trireme.dev/auto-rollback", "Deployment", "user", "boolean");
/** The ReplicaSet to which an automatic rollback returns. */
export const STABLE_REPLICA_SET = annotation("trireme.dev/stable-replica-set", "Deployment", "controller", "name", {
  undo: "ignores",
});
/** Whether `one` of the workload's pods may write its volumes at a time, or `many`. */
export const WRITERS = annotation("trireme.dev/writers", "workload", ["user", "client"], "text");
/** The services whose `tri restart` includes this one. */
export const RESTARTS_WITH = annotation("trireme.dev/restarts-with", "workload", "client", "list");
/** The replicas before `tri stop`. Also the key of a node selector that no node matches, which stops a DaemonSet. */
export const STOPPED = annotation("trireme.dev/stopped", "workload", "client", "text");
/** The keys that the web interface has edited, such as `environment MODE,hosts`. An apply of the file removes it. */
export const EDITED = annotation("trireme.dev/edited", "workload", "client", "list");
/** Marks a task of a compose file. Changes with its image name, command and environment, and is equal for all clusters. */
export const JOB_DEFINITION = annotation("trireme.dev/definition", ["Job", "CronJob"], "client", "checksum");
/** Marks the objects that `tri compose convert` prints. Objects of `tri apply` do not store it. */
export const CONVERTED = annotation("trireme.dev/converted", "any kind", "client", "boolean");
/**
 * The service as which a project releases an object of a manifest: a workload's name, or `KIND/NAME`. A new pod with it
 * receives no traffic for 6 seconds, as long as a pod of an earlier release serves.
 */
export const MANIFEST_SERVICE = annotation("trireme.dev/manifest", "any kind", ["apiserver", "controller"], "text");
/** No release or rollback deletes the object, because `Deploy` has taken it over or because it owns claims. */
export const NEVER_PRUNED = annotation("trireme.dev/never-pruned", "any kind", "apiserver", "boolean");
/** Changes with the pod's Secrets and ConfigMaps, which starts a rollout. */
export const CONFIG_CHECKSUM = annotation("trireme.dev/config-checksum", "Pod", "client", "checksum");
/**
 * On a ConfigMap or Secret, the checksum of the content that a release gave it. On a pod, the checksums of its own
 * release. The files of such a pod follow manual edits, but not the content of another release.
 */
export const FILES_CHECKSUM = annotation("trireme.dev/files-checksum", ["Pod", ...FILES], "client", "list");
/** Marks an immutable object that is named after its content. The value is the name's stem. */
export const VERSION_OF = annotation("trireme.dev/version-of", FILES, "client", "name");
/** Marks the Secrets that `tri secret set` writes. */
export const SECRET_LABEL = label("trireme.dev/secret", "Secret", "client", "boolean");
/**
 * Marks the pods of a compose service, which behave as containers do under Docker. The value is the seconds for which a
 * ready pod receives no traffic, as long as a pod of an earlier release serves. The pods of a task have `0`.
 */
export const WARM_UP_SECONDS = annotation("trireme.dev/warm-up-seconds", "Pod", ["client", "controller"], "integer");
/** Marks a pod of a rollback or a restart. While it warms up, it receives the traffic of a pod that it replaces. */
export const PROVEN = annotation("trireme.dev/proven", "Pod", "controller", "boolean");
/** Marks the replacement of a pod that has completed. Its containers count as completed, and do not start. */
export const COMPLETED = annotation("trireme.dev/completed", "Pod", "controller", "boolean");
/**
 * Requests the replacement of a stateless pod of a compose service. The pod is deleted once all replicas serve without
 * it. The value is the time of the request, which expires after five minutes.
 */
export const LEAVING = annotation("trireme.dev/leaving", "Pod", ["client", "controller"], "time");
/** The only pod of a Deployment is replaced once it has stopped, or once its node is lost. */
export const SINGLETON = annotation("trireme.dev/singleton", "Pod", "client", "boolean");
/** The seconds that the pod's health checks allow for its start. */
export const START_SECONDS = annotation("trireme.dev/start-seconds", "Pod", "client", "integer");
/** The running pod receives traffic while no pod of the Service is ready. */
export const SERVE_UNREADY = annotation("trireme.dev/serve-unready", "Pod", "client", "boolean");
/**
 * Ends in the port name of a load balancer Service. The value replaces its `targetPort` for this pod, which keeps the
 * pod reachable while a release with another port starts.
 */
export const TARGET_PORT = annotation("target-port.trireme.dev/", "Pod", "client", "integer");
/** The earlier `status.revisions` of a Project that is created again, which it adopts. */
export const ADOPTED_REVISIONS = annotation("trireme.dev/revisions", "Project", "client", "JSON");
/** The records of requests to the gRPC method `Deploy`, by which a server resumes them. */
export const REQUESTS = annotation("trireme.dev/requests", "Project", "apiserver", "JSON", {
  history: "omits",
  undo: "drops",
  clone: "drops",
});

// Services and networks

/** The cluster IP also forwards the ports that the Service does not list, and to unready pods if none is ready. */
export const ALL_PORTS = annotation("trireme.dev/all-ports", "Service", "client", "boolean");
/**
 * Ends in a port of the Service and the hash of a pod template, as in `8080-TCP.5d8f7c`. The value replaces the
 * `targetPort` for those pods. A release sets it until the pods with the new port have passed.
 */
export const KEPT_PORT = annotation("kept-port.trireme.dev/", "Service", "controller", "integer");
/**
 * Among the Services of a namespace on which it is `true`, a name resolves to the ready pods rather than to the cluster
 * IP. With any value, as with `trireme.dev/all-ports`, the pods have the names of Docker's containers.
 */
export const POD_ADDRESSES = annotation("trireme.dev/pod-addresses", "Service", "client", "boolean");
/** Additional DNS names within the namespace, such as `my_db,db.internal`. */
export const DNS_ALIASES = annotation("trireme.dev/dns-aliases", "Service", "client", "list");
/**
 * Publishes the ports as Docker does: on `0.0.0.0`, on a loopback address, or on one of `externalIPs`. A node prefers
 * its own pods, which then see the client's address.
 */
export const HOST_IP = annotation("trireme.dev/host-ip", "Service", "client", "text", { clone: "keeps if published" });
/** The TCP ports of the Service that the nodes also publish over IPv6, with their node ports, such as `80,443`. */
export const IPV6_PORTS = annotation("trireme.dev/ipv6-ports", "Service", ["user", "client"], "list", {
  clone: "keeps if published",
});
/** Set by admission for tenants: only the listed ports, if any, are also served on loopback. */
export const LOOPBACK_PORTS = annotation("trireme.dev/loopback-ports", "Service", "apiserver", "list");
/** With `even`, pods receive HTTP requests in turn. The default is `least-busy`: the pod with the fewest open ones. */
export const LOAD_BALANCING = annotation("trireme.dev/load-balancing", "Service", "user", "text");
/** The port whose HTTP requests the nodes' proxies count, balance and drain, also for clients inside the cluster. */
export const HTTP_PORT = annotation("trireme.dev/http-port", "Service", "user", "integer");
/** The Service under whose name the requests to the HTTP port count. It must have the same selector and HTTP port. */
export const ALIAS_OF = annotation("trireme.dev/alias-of", "Service", "client", "name");
/** The number of requests that a node's proxy sends to each pod at once. The others wait in its queue. */
export const REQUESTS_PER_POD = annotation("trireme.dev/requests-per-pod", "Service", "user", "integer");
/** The number of pods for which the nodes' proxies keep room, so that growth to it needs no reload. */
export const EXPECTED_PODS = annotation("trireme.dev/expected-pods", "Service", "user", "integer");
/** New connections to the Service wait for its next pod, since the cluster replaces its last one. */
export const WAITING_SINCE = annotation("trireme.dev/waiting-since", "EndpointSlice", "controller", "time");
/** How long new connections to the Service last waited for a pod. `31` means that the wait reached its limit. */
export const LAST_WAIT_SECONDS = annotation("trireme.dev/last-wait-seconds", "EndpointSlice", "controller", "integer");
/** The networks that the pods share with other projects, which then resolve the Service by its short name. */
export const NETWORKS = annotation("trireme.dev/networks", "Service", "client", "list", { clone: "drops" });
/** Ends in a network's name. Marks the pods that have joined it, and the namespaces that an administrator admits. */
export const NETWORK_LABEL = label("network.trireme.dev/", ["Pod", "Namespace"], ["user", "client"], "boolean", {
  clone: "drops",
});
/** `tri cluster verify` has created the namespace, and deletes it. */
export const VERIFY_LABEL = label("trireme.dev/verify", "Namespace", "client", "boolean");
/** The pods of the namespace reach the services of all projects. */
export const REACHES_PROJECTS = label("trireme.dev/reaches-projects", "Namespace", "user", "boolean");
/**
 * The policy also admits all clients to the ports in a pod's annotations `target-port.trireme.dev/`, so that old pods
 * keep serving while a release changes a published port.
 */
export const ADMITS_PUBLISHED = annotation("trireme.dev/admits-published-ports", "NetworkPolicy", "client", "boolean");

// Ingresses

/** Ends in the name of an option for which ingress-nginx has no annotation, such as `compression`. */
export const PROXY_PREFIX = annotation("ingress.trireme.dev/", "Ingress", ["user", "client"], "text");
/** The other namespaces whose Ingresses may name the Service in `auth-url`, or `*`. */
export const AUTH_NAMESPACES = annotation("ingress.trireme.dev/auth-namespaces", "Service", "user", "list");
/** Requests certificates from the cluster's ACME issuer, as does `kubernetes.io/tls-acme`. */
export const OWN_TLS_ACME = annotation("trireme.dev/tls-acme", "Ingress", "user", "boolean", {
  clone: "keeps if allowed",
});
/** Rolls back a release of the project that fails clearly more requests than the release before it. */
export const ROLLBACK_ON_ERRORS = annotation("trireme.dev/rollback-on-errors", "Ingress", "user", "boolean");
/** `password`, `allow_list` or both, with a comma: a release may remove these restrictions from the Ingress's routes. */
export const UNRESTRICTED = annotation("trireme.dev/unrestricted", "Ingress", "user", "text");
/** The default backend applies only to the hosts in the rules of its Ingress. */
export const OWN_HOSTS_ONLY = annotation("trireme.dev/own-hosts-only", "Ingress", "apiserver", "boolean");
/** The Ingress was written for another class or a missing one, so its hosts were not checked against their owners. */
export const UNCHECKED_HOSTS = annotation("trireme.dev/unchecked-hosts", "Ingress", "apiserver", "boolean");
/**
 * On the Service of the ingress proxies: the thumbprint of the cluster's ACME account. Proxies answer any HTTP-01
 * challenge with the key authorization `TOKEN.THUMBPRINT` (RFC 8555, 8.1).
 */
export const ACME_THUMBPRINT = annotation("trireme.dev/acme-thumbprint", "Service", "controller", "text");
/** The URL of the ACME directory that has issued the certificate. The controller overwrites no Secret without it. */
export const ACME_ISSUED = annotation("trireme.dev/acme", "Secret", "controller", "text");

// Claims of projects

export const VOLUME_ANNOTATIONS = {
  /** The volume or folder in the file, such as `volume:data`, `folder:./data` or `anonymous:db:/data`. */
  source: annotation("trireme.dev/volume-source", PVC, "client", "lines", COPIED),
  /** `SERVICE:TARGET` of the mounts whose data the claim holds. */
  mounts: annotation("trireme.dev/volume-mounts", PVC, "client", "lines", COPIED),
  /** All claims of the volume group that mounts the claim. Its pods run only where these volumes are accessible. */
  group: annotation("trireme.dev/group-claims", PVC, "client", "lines", COPIED),
  /** The path, if the claim is a file or folder of a node. */
  folder: annotation("trireme.dev/volume-folder", PVC, "client", "text", IF_SHARED),
  /** The node with the folder. Absent if all nodes run on one machine. */
  node: annotation("trireme.dev/volume-node", PVC, "client", "name", IF_SHARED),
  /** `SERVER:PATH`, if the claim is an NFS export. */
  nfs: annotation("trireme.dev/volume-nfs", PVC, "client", "text", IF_SHARED),
  /** The checksum of the local files at the last apply. */
  checksum: annotation("trireme.dev/volume-checksum", PVC, "client", "checksum", COPIED),
  /** Replicas write the claim, and no single writer does. A move makes it ReadWriteMany if the new class has that mode. */
  shareable: annotation("trireme.dev/volume-shareable", PVC, "client", "boolean", COPIED),
} as const;
/**
 * `pending` until the first import into a new volume is complete, `switching` while a later import replaces the data,
 * and otherwise `complete`. An apply starts no pod on a claim in the first two states.
 */
export const IMPORT_STATE = annotation("trireme.dev/import", PVC, ["client", "controller"], "text");
/**
 * `copying` while Docker has the valid data of a move, so that an apply copies again. `unconfirmed` if either side may
 * have the newer data, so that an apply stops.
 */
export const MOVE_STATE = annotation("trireme.dev/move", PVC, "client", "text");
/** The fingerprint of the folder that an apply has copied. */
export const IMPORT_FINGERPRINT = annotation("trireme.dev/import-fingerprint", PVC, "client", "checksum");
/** All mounts have been read-only since an apply copied the folder. */
export const IMPORT_READ_ONLY = annotation("trireme.dev/import-read-only", PVC, "client", "boolean");

// Volumes

/** The access modes of the class's file systems, for which a StorageClass has no field. */
export const ACCESS_MODES = annotation("trireme.dev/access-modes", "StorageClass", "user", "list");
/** Whether a completed detach revokes the node's access, even while the node runs. */
export const DETACH_FENCES = annotation("trireme.dev/detach-fences", "CSIDriver", "user", "boolean");
/** The unique name of the attachment's volume, since its PersistentVolume can be moved or deleted. */
export const ATTACHED_VOLUME = annotation("trireme.dev/volume", "VolumeAttachment", "controller", "text");
/** Nodes mount the hostPath volume read-only for every pod, and no import replaces it. */
export const READ_ONLY_FOLDER = annotation("trireme.dev/read-only", PV, ["client", "controller"], "boolean");
/** The folder of the hostPath volume belongs to its project. Admission refuses a second project that would write it. */
export const EXCLUSIVE_FOLDER = annotation("trireme.dev/exclusive", PV, "client", "boolean");
/** The disk space that the volume's node has last measured, within a few percent. The claim has a copy. */
export const USED_BYTES = annotation("trireme.dev/used-bytes", [PV, PVC], ["node", "controller"], "integer", {
  history: "omits",
  undo: "ignores",
});
/** The volume's folder has existed, so a missing folder means lost data. */
export const VOLUME_HAS_DATA = annotation("trireme.dev/has-data", PV, ["node", "controller", "client"], "boolean");
/**
 * Set by the undo of a deletion. On a claim it is the uid of the deleted claim, and requests that claim's volume. On a
 * Namespace it is the uid of the original, which remains the identity of the namespace.
 */
export const RESTORED_FROM = annotation("trireme.dev/restored-from", [PVC, "Namespace"], "client", "text");
/** The identity of the claim's namespace. No other namespace can restore the volume. */
export const VOLUME_NAMESPACE = annotation("trireme.dev/namespace-uid", PV, "controller", "text");
/** When the controller found the claim deleted. The write that binds the volume again removes it. */
export const VOLUME_RELEASED_AT = annotation("trireme.dev/released-at", PV, "controller", "time");
/** The size that the claim of a CSI volume has requested, which a driver may round up. */
export const VOLUME_REQUESTED = annotation("trireme.dev/requested-storage", PV, "controller", "quantity");
/** Set before the agent removes the data of a released volume to free its disk. */
export const VOLUME_DISCARDED = annotation("trireme.dev/discarded", PV, "node", "boolean");

// Restores, imports and moves

/**
 * `UID/GENERATION` of the object. Cancels a restore before its switch, or a release while it waits for its backup.
 * Ctrl-C sets it.
 */
export const CANCEL = annotation("trireme.dev/cancel", ["Project", "ProjectRestore"], "client", "text", UNRECORDED);
/** A claim. The pod mounts the folder for an upload in place of that claim's volume. */
export const UPLOAD_FOR = annotation("trireme.dev/upload-for", "Pod", "client", "name");
/** Marks the pods that copy a volume. The value is `import`, `export` or `mount`. */
export const COPY_LABEL = label("trireme.dev/volume-copy", "Pod", ["client", "controller"], "text");

// Standbys

/** Makes the pods of a StatefulSet members of one database. Each mounts this claim's folder on its own node. */
export const REPLICATED_CLAIM = annotation("trireme.dev/replicated-claim", "Pod", "client", "name");
/** The number of standbys. It is in the StatefulSet's selector, so a release that changes it first stops all pods. */
export const STANDBYS_LABEL = label("trireme.dev/standbys", "Pod", "client", "integer");
/** The id of the member's generation. */
export const GENERATION = annotation("trireme.dev/generation", "Pod", "controller", "text", UNRECORDED);
/** Marks the member whose data starts a generation, until the generation has had a leader. */
export const SEED = annotation("trireme.dev/seed", "Pod", "controller", "boolean", UNRECORDED);
/** Patroni's scope, by which it lists the members of a generation and the Endpoints that hold its state. */
export const SCOPE_LABEL = label("trireme.dev/scope", ["Pod", "Endpoints"], "controller", "name");
/** The role that Patroni reports for a member. No Service selects it. */
export const PATRONI_ROLE_LABEL = label("trireme.dev/patroni-role", "Pod", "client", "name");
/** The member that holds Patroni's lock, or that held it last. */
export const LAST_HOLDER = annotation("trireme.dev/last-holder", "Endpoints", "apiserver", "name");

// Backups

/** Backups omit the claim. The controller copies it to the volume. */
export const BACKUP_EXCLUDED = annotation(
  "backup.trireme.dev/excluded",
  [PVC, PV],
  ["user", "client", "controller"],
  "boolean",
);
/**
 * A time such as `2m`. The volume has a copy on another node, and continues from it if its node is lost, unless that
 * would discard more than this time of writes. The controller copies it to the volume.
 */
export const MAX_LOSS = annotation("trireme.dev/max-loss", [PVC, PV], ["user", "client", "controller"], "text");
/** Why the last backup has reached only one of two destinations. */
export const BACKUP_PROBLEM = annotation("backup.trireme.dev/problem", PV, "node", "text");
/** With `true`, the node in the label of a hostPath volume backs it up. `false` excludes a driver volume. */
export const BACKUP_FOLDER = annotation("backup.trireme.dev/folder", PV, ["user", "client"], "boolean");
/** The node that backs up a driver volume. Unlike the hostname label, it does not locate the data. */
export const BACKUP_NODE = annotation("backup.trireme.dev/node", PV, "controller", "name");
/** Permits a restore of the volume from the snapshots of the claim `NAMESPACE/NAME`. Tenants cannot write it. */
export const RESTORE_SOURCE = annotation("backup.trireme.dev/restore-source", PV, ["user", "controller"], "text");
/** With `false`, the cluster does not verify the backups of the workload's project by itself. */
export const BACKUP_VERIFY = annotation("backup.trireme.dev/verify", "workload", "client", "boolean");
export const BACKUP_HOOKS = {
  /** The command that runs before a backup: a JSON array, or a shell command line. */
  pre: annotation("backup.trireme.dev/pre-command", "Pod", ["user", "client"], "text"),
  /** The command that runs after a backup. */
  post: annotation("backup.trireme.dev/post-command", "Pod", ["user", "client"], "text"),
  /** The command that runs in a verification of the backups, once the copy is healthy. */
  check: annotation("backup.trireme.dev/check-command", "Pod", ["user", "client"], "text"),
  /** The container that runs these commands. The default is the first. */
  container: annotation("backup.trireme.dev/container", "Pod", ["user", "client"], "name"),
} as const;
/** On the settings: when the cluster's state was last saved in the repository. */
export const CLUSTER_SAVED = annotation(
  "backup.trireme.dev/cluster-saved",
  "ConfigMap",
  ["client", "controller"],
  "time",
  UNRECORDED,
);
/** On the settings: when the deletion of expired backups last succeeded. */
export const PRUNED = annotation("backup.trireme.dev/pruned", "ConfigMap", "apiserver", "time", UNRECORDED);
/** On the settings: why the last deletion of expired backups failed. */
export const PRUNE_PROBLEM = annotation("backup.trireme.dev/prune-problem", "ConfigMap", "apiserver", "text");

// Copies of projects

/** Marks a copy's Namespace and volumes with their ProjectClone. Admission keeps it from changing. */
export const COPY_MARK = annotation("trireme.dev/copy", ["Namespace", PV], ["controller", "apiserver"], "JSON");
/** Removed once a copy has its data. Until then, admission rejects the copy's pods. */
export const COPY_RESTORING = annotation("trireme.dev/copy-restoring", "Namespace", "controller", "boolean");
/** An administrator has requested or renewed the copy. Only admission can set it. */
export const COPY_CONFIRMED = annotation("trireme.dev/copy-confirmed", "ProjectClone", "apiserver", "boolean");
/** Marks the RoleBindings of a copy that follow the RoleBindings of its project. */
export const INHERITED_LABEL = label("trireme.dev/inherited", "RoleBinding", "controller", "boolean");

// Tenants and users

/**
 * If it is present, the namespace may publish only the listed ports besides node ports, and use only the listed system
 * PriorityClasses, such as `8080/TCP,127.0.0.1:5432/TCP,system-node-critical`.
 */
export const GRANTS = annotation("trireme.dev/grants", "Namespace", ["user", "client"], "list", COPIED);
/** The space that the objects of the namespace may use in the store, in place of the default. */
export const STORE_BUDGET = annotation("trireme.dev/store-budget", "Namespace", "user", "quantity", COPIED);
/** The memory that the pods of a project and its copies may use on each node, or `none`. */
export const MEMORY_BUDGET = annotation("trireme.dev/memory-budget", "Namespace", ["user", "client"], "quantity");
/** The number of CPUs that the pods of a project and its copies may use on each node, or `none`. */
export const CPU_BUDGET = annotation("trireme.dev/cpu-budget", "Namespace", ["user", "client"], "quantity");
/** The disk space that the volumes and pods of a project and its copies may use on each node, or `none`. */
export const DISK_BUDGET = annotation("trireme.dev/disk-budget", "Namespace", ["user", "client"], "quantity");
/** Gives each new pod of a project and its copies a user namespace if its node can, whatever `hostUsers` says. */
export const USER_NAMESPACES = annotation("trireme.dev/user-namespaces", "Namespace", ["user", "client"], "boolean");
/** The name of a user of `tri user add`. */
export const USER_LABEL = label("trireme.dev/user", ["ServiceAccount", "RoleBinding"], "client", "name");
/** The project of a user. */
export const PROJECT_LABEL = label("trireme.dev/project", ["ServiceAccount", "RoleBinding"], "client", "name");
/** The ClusterRole of a user. On a pod, `primary` marks the member that holds Patroni's lock. */
export const ROLE_LABEL = label(
  "trireme.dev/role",
  ["ServiceAccount", "RoleBinding", "Pod"],
  ["client", "apiserver"],
  "name",
);
/** When the token of a user expires. */
export const EXPIRES_ANNOTATION = annotation("trireme.dev/expires", "ServiceAccount", "client", "time");
/** For `tri user list`: a copy of the token's claim of the same name, with the credentials that have requested it. */
export const REQUESTERS = annotation("trireme.dev/requesters", "ServiceAccount", "client", "JSON");

// Machines

/** Marks the record of a machine. The value is the machine's role. */
export const HOST_LABEL = label("trireme.io/host", "ConfigMap", "apiserver", "text");
/** On the record of a machine: its destination for ssh. */
export const SSH_ANNOTATION = annotation("trireme.dev/ssh", "ConfigMap", "client", "text");
/** The node's WireGuard public key. Only the node itself can set it. */
export const WIREGUARD_KEY = annotation("trireme.dev/wireguard-public-key", "Node", "node", "text");
/** The programs that the agent found at its start, such as `containerd=2.1.9,runc=1.3.6+ds1-1`. */
export const RUNTIME_RELEASES = annotation("trireme.dev/runtime-releases", "Node", "node", "list");
/** The addresses of the machine, and the sockets on which other programs listen. */
export const HOST_SOCKETS = annotation("trireme.dev/host-sockets", "Node", "node", "JSON");
/** The parent directory of the node's local-path volumes. */
export const LOCAL_PATH_ROOT = annotation("trireme.dev/local-path-root", "Node", "node", "text");
/**
 * The agent's version, its fencing period in seconds, and the UIDs of the pods that it fences. The version invalidates
 * the list after a downgrade to an agent that does not maintain it.
 */
export const FENCED_PODS = annotation("trireme.dev/fenced-pods", "Node", "node", "text");
/** The folders that the node has set aside with writes that may exist nowhere else, each as `VOLUME/ID`. */
export const SET_ASIDE = annotation("trireme.dev/set-aside", "Node", "node", "list");
/** The node's folders that are of a later epoch than their volumes, each as `VOLUME=EPOCH`. */
export const NEWER_FOLDERS = annotation("trireme.dev/newer-folders", "Node", "node", "list", UNRECORDED);
/** The node's stamped folders whose PersistentVolumes do not exist. */
export const ORPHANED_FOLDERS = annotation("trireme.dev/orphaned-folders", "Node", "node", "list", UNRECORDED);
/** The processes that run a second server on the folder of a database, each as `POD/VOLUME/PID/CONTAINER/OTHER_POD`. */
export const SECOND_SERVERS = annotation("trireme.dev/second-servers", "Node", "node", "list", UNRECORDED);
/** The UIDs of the Ingresses whose configuration the node's ingress proxy rejects. */
export const REJECTED_INGRESSES = annotation("trireme.dev/rejected-ingresses", "Node", "node", "list", UNRECORDED);
/** The revision at which the node compared its folders with their volumes, after a restore of the cluster's state. */
export const FOLDERS_CHECKED = annotation("trireme.dev/folders-checked", "Node", "node", "integer", UNRECORDED);
/** Set just before the agent restarts. The new agent removes it when it registers. */
export const AGENT_RESTARTING = annotation("trireme.dev/agent-restarting", "Node", "client", "boolean");
/**
 * `Requested` by a drain or a shutdown, `Moving` while the node's replicas, primaries and volumes move to other nodes,
 * and then `Finished`. A shutdown sets `Copied` after the last copies of the volumes that have stayed. The node takes no
 * new pods meanwhile. An uncordon removes it, and so does the agent of a node that is neither cordoned nor shutting down.
 */
export const HAND_OVER = annotation(
  "trireme.dev/hand-over",
  "Node",
  ["client", "controller", "node"],
  "text",
  UNRECORDED,
);
/** A new value makes the agent fetch the trusted CAs and renew its certificates. */
export const REFRESH_REQUESTED = annotation("trireme.dev/certificates-requested", "Node", "client", "text");
/** The last value of `trireme.dev/certificates-requested` that the agent has completed. */
export const REFRESH_COMPLETED = annotation("trireme.dev/certificates-refreshed", "Node", "node", "text");
/** On the Lease of a node: the revisions of the EndpointSlices that the node has applied. */
export const APPLIED_SLICES = annotation("trireme.dev/applied-endpointslices", "Lease", "node", "JSON");
/** On the Lease of the relay: the public key of its stream of events. */
export const STREAM_KEY_ANNOTATION = annotation("trireme.dev/stream-key", "Lease", "apiserver", "text");
