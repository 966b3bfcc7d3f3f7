import type { Container, EphemeralContainer, Pod } from "@trireme/api";

/** Returns a pod's init, regular and ephemeral containers. */
export function containersOf({ spec }: Pod): (Container | EphemeralContainer)[] {
  return [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])];
}

/** Finds a container by its name, which is unique in the pod. */
export function findContainer(pod: Pod, name: string): Container | EphemeralContainer | undefined {
  return containersOf(pod).find((container) => container.name === name);
}
