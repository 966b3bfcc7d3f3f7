import { type Container, type Pod, containersOf } from "@trireme/api";

/** Finds a container by its name, which is unique in the pod. */
export function findContainer(pod: Pod, name: string): Container | undefined {
  return containersOf(pod).find((container) => container.name === name);
}
