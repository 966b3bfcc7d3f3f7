/** Extensions that give pods the behaviour of containers under docker compose. Other clusters ignore the annotations. */

/**
 * Service annotation. If "true", the cluster IP also forwards the ports that the Service does not list. If no pod is
 * ready, it forwards to unready pods.
 */
export const ALL_PORTS = "trireme.dev/all-ports";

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
