/** Names that give pods the behaviour of containers under docker compose. */

/**
 * Prefix of an optional first word of an exec's command, followed by `USER[:GROUP]`. Unlike a parameter, it appears in
 * the audit log and in admission.
 */
export const EXEC_USER = "--user=";

/** One command of a lifecycle hook, as a line for the shell. `user` is `USER[:GROUP]`, or "" for the container's. */
export interface HookStep {
  readonly user: string;
  readonly line: string;
}

const RUN_STEPS = 'for step; do /bin/sh -c "$step" || exit; done';

/**
 * Returns the command of a hook whose steps have users. The users are in the spec, because the annotations of a running
 * pod can be changed. Other clusters run all steps as the container's user.
 */
export function commandWithUsers(steps: readonly HookStep[]): string[] {
  return [
    "/bin/sh",
    "-c",
    RUN_STEPS,
    EXEC_USER + steps.map(({ user }) => user).join(),
    ...steps.map(({ line }) => line),
  ];
}

/** Returns the steps of a {@link commandWithUsers}, or undefined for any other command. */
export function hookSteps([, , script, first = "", ...lines]: readonly string[]): HookStep[] | undefined {
  if (script !== RUN_STEPS) return undefined;
  const users = first.slice(EXEC_USER.length).split(",");
  return lines.map((line, i) => ({ user: users[i] ?? "", line }));
}

/**
 * A static busybox image. Nodes preload Debian's build of this version under the same name, so no registry is needed.
 */
export const BUSYBOX_IMAGE = "docker.io/library/busybox:1.35.0-uclibc";

/**
 * An init container with the command `COPY_TOOLS/busybox sh -ec SCRIPT NAME` copies files out of its image. It mounts
 * its volumes below this folder, and each of its arguments that is another absolute path names a file of the image.
 * Nodes give it the image only as read-only files, not as its root.
 */
export const COPY_FOLDER = "/.compose";
export const COPY_TOOLS = `${COPY_FOLDER}/bin`;

/**
 * The namespace of the ServiceAccounts that `tri user add` creates. They are not in their projects, where every member
 * could request tokens for them.
 */
export const USERS_NAMESPACE = "trireme-users";

/** The Lease that a command holds in a project while it moves the project between Docker and the cluster. */
export const MOVE_LEASE = "tri-move";

/** Returns the arguments of the `tri user add` that has created a user, or undefined for any other user. */
export function projectUserOf(username: string): { readonly name: string; readonly project: string } | undefined {
  const match = new RegExp(`^system:serviceaccount:${USERS_NAMESPACE}:user\\.([^.]+)\\.(.+)\\.[^.]+$`).exec(username);
  return match ? { name: match[2]!, project: match[1]! } : undefined;
}

/** The source of an anonymous volume after `down`. As in Docker, no service mounts it again. */
export const ORPHANED_VOLUME = "orphaned";

/** A Service with this `externalName` resolves to the cluster IP of the ingress proxy. */
export const INGRESS_PROXY_HOST = "ingress.trireme.internal";
