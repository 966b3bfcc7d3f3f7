/** Extensions that give pods the behaviour of containers under docker compose. Other clusters ignore the annotations. */

/**
 * Service annotation. If "true", the cluster IP also forwards the ports that the Service does not list. If no pod is
 * ready, it forwards to unready pods.
 */
export const ALL_PORTS = "trireme.dev/all-ports";

/**
 * Service annotation. Among the Services of a namespace on which it is "true", a name resolves to the ready pods rather
 * than to the cluster IP. With any value, as with {@link ALL_PORTS}, the pods have the names of Docker's containers.
 */
export const POD_ADDRESSES = "trireme.dev/pod-addresses";

/** The label and readiness gate of pods from `tri run`. No controller sets the gate, so Services send them nothing. */
export const ONE_OFF = "trireme.dev/one-off";

/**
 * Prefix of an optional first word of an exec's command, followed by `USER[:GROUP]`. Unlike a parameter, it appears in
 * the audit log and in admission, and an older server or node cannot ignore it.
 */
export const EXEC_USER = "--user=";

/** Service annotation with additional DNS names within its namespace, such as `my_db,db.internal`. */
export const DNS_ALIASES = "trireme.dev/dns-aliases";

/** Prefix of a pod annotation key that ends in a container's name. The value is a user name defined in the image. */
export const RUN_AS_USERNAME = "username.trireme.dev/";

/**
 * A static busybox image. Nodes preload Debian's build of this version under the same name, so no registry is needed.
 */
export const BUSYBOX_IMAGE = "docker.io/library/busybox:1.35.0-uclibc";

/**
 * The namespace of the ServiceAccounts that `tri user add` creates. They are not in their projects, where every member
 * could request tokens for them.
 */
export const USERS_NAMESPACE = "trireme-users";

/** Annotations that record what a claim of a compose project holds. Lists have one item per line. */
export const VOLUME_ANNOTATIONS = {
  /** The volume or folder in the file, such as `volume:data`, `folder:./data` or `anonymous:db:/data`. */
  source: "trireme.dev/volume-source",
  /** `SERVICE:TARGET` of the mounts whose data it holds. */
  mounts: "trireme.dev/volume-mounts",
  /** Set if the claim is a file or folder of a node. */
  folder: "trireme.dev/volume-folder",
  /** The node with the folder. Absent if all nodes run on one machine. */
  node: "trireme.dev/volume-node",
  /** `SERVER:PATH` if the claim is an NFS export. */
  nfs: "trireme.dev/volume-nfs",
  /** A checksum of the local files at the last apply. */
  checksum: "trireme.dev/volume-checksum",
} as const;

/**
 * Claim annotation: `pending` until the first import into a new volume is complete, `switching` while a later one
 * replaces the data, and otherwise `complete`. An apply starts no pod on a claim in the first two states.
 */
export const IMPORT_STATE = "trireme.dev/import";
/** Claim annotation: the fingerprint of the folder that an apply has copied. */
export const IMPORT_FINGERPRINT = "trireme.dev/import-fingerprint";
/** Claim annotation: "true" if all mounts have been read-only since that copy. */
export const IMPORT_READ_ONLY = "trireme.dev/import-read-only";

/** The source of an anonymous volume after `down`. As in Docker, no service mounts it again. */
export const ORPHANED_VOLUME = "orphaned";

/** Pod annotation: the names of the volumes that no second pod of the service may mount, separated by commas. */
export const ANONYMOUS_VOLUMES = "trireme.dev/anonymous-volumes";

/** Annotation of an immutable ConfigMap or Secret that is named after its content. The value is the name's stem. */
export const VERSION_OF = "trireme.dev/version-of";

/**
 * Service annotation with the comma-separated names of the networks that its pods share with other projects. Namespaces
 * on the same network resolve each other's Services by their short names.
 */
export const NETWORKS = "trireme.dev/networks";

/**
 * Prefix of a pod annotation key that ends in a container's name. The value lists mounts of hostPath volumes that are
 * devices, with their permissions, such as `/dev/dri:rwm,/dev/fuse:rw`. The container may then open them without being
 * privileged. It has no effect on other volumes, so Pod Security restricts it through its check of hostPath.
 */
export const DEVICES = "devices.trireme.dev/";

/** Node annotation with the level of its agent. Release 0.3.0 reads it, also in the view of the other nodes. */
export const AGENT_LEVEL = "trireme.dev/agent-level";

/** Node annotation with the programs that the agent found at its start, such as `containerd=2.1.9,runc=1.3.6+ds1-1`. */
export const RUNTIME_RELEASES = "trireme.dev/runtime-releases";
