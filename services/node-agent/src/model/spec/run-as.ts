import { type Container, type Pod, podSecurityViolations } from "@trireme/api";
import { isComposeService, RUN_AS_USERNAME, hookSteps } from "@trireme/contracts";
import { TriremeError } from "@trireme/base";

/** The user that an image runs as, by name or UID. If neither is set, it runs as root. */
export interface ImageUser {
  readonly id?: bigint;
  readonly name: string;
  /** Name or GID, if the image sets a group. */
  readonly group?: string;
}

/** User settings of a container's security context. */
export interface UserSettings {
  readonly user: number | undefined;
  readonly nonRoot: boolean;
}

/** Returns a container's effective user settings. Container-level values override pod-level ones. */
export function userSettings(pod: Pod, container: Container): UserSettings {
  const own = container.securityContext;
  const shared = pod.spec.securityContext;
  const user = own?.runAsUser ?? shared?.runAsUser;
  const nonRoot = own?.runAsNonRoot ?? shared?.runAsNonRoot ?? false;
  return { user, nonRoot };
}

/** Parses the `USER` of an image: `user[:group]`, each a name or a number. */
export function parseImageUser(text: string): ImageUser {
  const [user = "", group] = text.split(":");
  return { ...(/^\d+$/.test(user) ? { id: BigInt(user), name: "" } : { name: user }), ...(group ? { group } : {}) };
}

/**
 * Returns the CRI user and group of a container. The image's user is passed explicitly, as by kubelet: the runtime
 * rejects a group without a user, and containerd 1.6.20 would add the supplementary groups of root instead of its own.
 */
export function runAs(
  pod: Pod,
  container: Container,
  image: ImageUser | undefined,
): { runAsUser?: { value: bigint }; runAsUsername?: string; runAsGroup?: { value: bigint } } {
  const { user } = userSettings(pod, container);
  const group = container.securityContext?.runAsGroup ?? pod.spec.securityContext?.runAsGroup;
  const chosen = user === undefined ? (namedUser(pod, container) ?? image) : { id: BigInt(user), name: "" };
  const gid = String(group ?? chosen?.group ?? "");
  // CRI has no field for the name of a group, so the runtime has to apply the image's `USER` itself.
  if (!/^\d*$/.test(gid)) return {};
  const runAsGroup = gid === "" ? {} : { runAsGroup: { value: BigInt(gid) } };
  if (chosen === undefined) return runAsGroup;
  if (chosen.name !== "") return { runAsUsername: chosen.name, ...runAsGroup };
  return chosen.id === undefined && gid === "" ? {} : { runAsUser: { value: chosen.id ?? 0n }, ...runAsGroup };
}

/** Returns the user that an annotation names. It does not apply with `runAsNonRoot`, since any name may have UID 0. */
function namedUser(pod: Pod, container: Container): ImageUser | undefined {
  const name = pod.metadata.annotations?.[RUN_AS_USERNAME + container.name];
  return name && !userSettings(pod, container).nonRoot ? { name } : undefined;
}

/** The limit of Docker and of the API. Runtimes truncate larger IDs or take them for names, and either can yield root. */
const MAX_ID = 2 ** 31 - 1;

/** Returns why a container cannot have its numeric IDs. Processes of the node have the `reserved` user IDs. Pure. */
export function userIdError({ user }: UserSettings, image: ImageUser, reserved: readonly number[]): string | undefined {
  const advice = "set securityContext.runAsUser, or `user` in a compose file, to another user";
  // The runtime also reads a number with a sign.
  const ids = [user ?? image.id ?? image.name, image.group].map((id) => (/^[+-]?\d+$/.test(`${id}`) ? Number(id) : 0));
  if (ids.some((id) => id < 0 || id > MAX_ID)) return `the image's user or group is not in 0 to ${MAX_ID}: ${advice}`;
  // The kernel counts processes, pipes and inotify watches by user.
  return reserved.includes(ids[0]!) ? `user ${ids[0]} is reserved for a process of the node: ${advice}` : undefined;
}

/** Returns kubelet's error message if the container violates `runAsNonRoot`. Pure. */
export function nonRootError({ user, nonRoot }: UserSettings, image: ImageUser, container: string): string | undefined {
  if (!nonRoot) return undefined;
  const advice = "set securityContext.runAsUser to another user";
  if (user !== undefined) {
    return user === 0 ? `container's runAsUser breaks non-root policy (container: ${container}): ${advice}` : undefined;
  }
  if (image.name !== "" && image.name !== "root") {
    return `container has runAsNonRoot and image has non-numeric user (${image.name}), cannot verify user is non-root (container: ${container}): ${advice}`;
  }
  if (image.name === "" && (image.id ?? 0n) !== 0n) return undefined;
  return `container has runAsNonRoot and image will run as root (container: ${container}): ${advice}`;
}

/**
 * Only a compose service may run commands as other users, and only if its spec could also run the container as root. Its
 * marker can be added to any running pod, so the immutable spec must also disable service links, as the converter does.
 */
function mayChangeUser(pod: Pod, container: Container): boolean {
  return isComposeService(pod) && pod.spec.enableServiceLinks === false && !userSettings(pod, container).nonRoot;
}

/** Returns the commands of a hook, each with its user or "" for that of the container. */
export function hookCommandsOf(pod: Pod, container: Container, command: readonly string[]) {
  const steps = mayChangeUser(pod, container) ? hookSteps(command) : undefined;
  return (
    steps?.map(({ line, user }) => ({ user, args: ["/bin/sh", "-c", line] })) ?? [{ user: "", args: [...command] }]
  );
}

/**
 * Throws unless an exec may select its user in a container that runs as `uid`. In Kubernetes, the permission to exec
 * grants only the container's user. So it grants others only in compose services where that does not reach the node.
 */
export function checkExecUser(pod: Pod, name: string, uid: number | undefined): void {
  const container = pod.spec.containers.find((one) => one.name === name);
  const subject = { annotations: pod.metadata.annotations ?? {}, spec: pod.spec };
  const isConfined = podSecurityViolations({ level: "baseline", version: "latest" }, subject).length === 0;
  if (container && mayChangeUser(pod, container) && (isConfined || uid === 0)) return;
  const needs = "a compose service without runAsNonRoot that runs as root or has no host access";
  throw new TriremeError("BadRequest", `a command as another user needs ${needs}`, { fix: "use `tri run --user`" });
}

/** Resolves `USER[:GROUP]` in a container's /etc/passwd and /etc/group, as Docker does. */
export function resolveUser(text: string, passwd: string, groups: string) {
  const rowsOf = (file: string): string[][] => file.split("\n").map((line) => line.split(":"));
  const idOf = (value = ""): number => {
    if (/^\d{1,10}$/.test(value) && Number(value) < 2 ** 31) return Number(value);
    throw new TriremeError("BadRequest", `the container has no user or group "${text}"`, { fix: "use a number" });
  };
  // A number is never a name, or an image could make it mean root.
  const rowOf = (file: string, key: string) => rowsOf(file).find((row) => row[/^\d+$/.test(key) ? 2 : 0] === key);
  const [user = "", group] = text.split(":");
  const [name, , uid = user === "root" ? "0" : user, primary = "0"] = rowOf(passwd, user) ?? [];
  const gid = idOf(group ? (rowOf(groups, group)?.[2] ?? group) : primary);
  const others = group || !name ? [] : rowsOf(groups).filter((row) => row[3]?.split(",").includes(name));
  return { uid: idOf(uid), gid, additionalGids: [gid, ...others.map((row) => idOf(row[2]))] };
}
