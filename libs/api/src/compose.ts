/** Extensions that give pods the behaviour of containers under docker compose. Other clusters ignore the annotations. */

/**
 * Service annotation. If "true", the cluster IP also forwards the ports that the Service does not list. While no pod is
 * ready, it forwards to those that are not.
 */
export const ALL_PORTS = "trireme.dev/all-ports";

/** Service annotation with further DNS names within its namespace, such as `my_db,db.internal`. */
export const DNS_ALIASES = "trireme.dev/dns-aliases";

/** Prefix of a pod annotation, followed by a container's name. The value is the name of a user in the image. */
export const RUN_AS_USERNAME = "username.trireme.dev/";

/** A static busybox. Nodes have Debian's build of this version under the same name, so that they need no registry. */
export const BUSYBOX_IMAGE = "docker.io/library/busybox:1.35.0-uclibc";
