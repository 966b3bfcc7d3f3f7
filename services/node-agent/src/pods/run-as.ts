import { type Container, type Pod, RUN_AS_USERNAME } from "@trireme/api";

/** The user that an image runs as, by name or UID. If neither is set, it runs as root. */
export interface ImageUser {
  readonly id?: bigint;
  readonly name: string;
}

/** User settings of a container's security context. */
export interface UserSettings {
  readonly user: number | undefined;
  readonly nonRoot: boolean;
  /** Whether the image's user must be looked up to apply these settings. */
  readonly needsImage: boolean;
}

/** Returns a container's effective user settings. Container-level values override pod-level ones. */
export function userSettings(pod: Pod, container: Container): UserSettings {
  const [own, shared] = [container.securityContext, pod.spec.securityContext];
  const user = own?.runAsUser ?? shared?.runAsUser;
  const group = own?.runAsGroup ?? shared?.runAsGroup;
  const nonRoot = own?.runAsNonRoot ?? shared?.runAsNonRoot ?? false;
  return { user, nonRoot, needsImage: nonRoot || (user === undefined && group !== undefined) };
}

/** Returns the user that an annotation names. It does not apply with `runAsNonRoot`, since any name may have UID 0. */
export function namedUser(pod: Pod, container: Container): ImageUser | undefined {
  const name = pod.metadata.annotations?.[RUN_AS_USERNAME + container.name];
  return name && !userSettings(pod, container).nonRoot ? { name } : undefined;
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
