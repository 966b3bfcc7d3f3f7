/** Names that give pods the behaviour of containers under docker compose. */

/**
 * Prefix of an optional first word of an exec's command, followed by `USER[:GROUP]`. Unlike a parameter, it appears in
 * the audit log and in admission, and an older server or node cannot ignore it.
 */
export const EXEC_USER = "--user=";

/**
 * A static busybox image. Nodes preload Debian's build of this version under the same name, so no registry is needed.
 */
export const BUSYBOX_IMAGE = "docker.io/library/busybox:1.35.0-uclibc";

/**
 * The namespace of the ServiceAccounts that `tri user add` creates. They are not in their projects, where every member
 * could request tokens for them.
 */
export const USERS_NAMESPACE = "trireme-users";

/** The source of an anonymous volume after `down`. As in Docker, no service mounts it again. */
export const ORPHANED_VOLUME = "orphaned";
