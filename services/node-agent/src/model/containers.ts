import { type Container, type Pod, containersOf } from "@trireme/api";
import { VOLUME_IMAGES } from "./labels.ts";

/** Finds a container by its name, which is unique in the pod. */
export function findContainer(pod: Pod, name: string): Container | undefined {
  return containersOf(pod).find((container) => container.name === name);
}

/** An image that a container needs. `volume` is undefined for the container's own image. */
export interface NeededImage {
  readonly image: string;
  readonly policy: string;
  readonly volume?: string;
}

/** Returns the image of a container, then those of the image volumes that it mounts. */
export function neededImages({ spec }: Pod, container: Container): NeededImage[] {
  const mounted = (spec.volumes ?? []).flatMap(({ name, image }) => {
    if (image === undefined || !container.volumeMounts?.some((mount) => mount.name === name)) return [];
    const { reference = "", pullPolicy } = image;
    return { image: reference, policy: pullPolicyOf({ image: reference, imagePullPolicy: pullPolicy }), volume: name };
  });
  return [{ image: container.image ?? "", policy: pullPolicyOf(container) }, ...mounted];
}

/** Returns a container's pull policy. Defaults to `Always` for `:latest` or untagged images, else `IfNotPresent`. */
export function pullPolicyOf(container: { image?: string; imagePullPolicy?: string | undefined }): string {
  if (container.imagePullPolicy !== undefined) return container.imagePullPolicy;
  const image = container.image ?? "";
  const tag = image.includes("@") ? "" : (/:([^:/]+)$/.exec(image)?.[1] ?? "latest");
  return tag === "latest" ? "Always" : "IfNotPresent";
}

/** Returns the IDs of the images that a container of the runtime mounts. */
export function volumeImagesOf({ annotations }: { annotations?: Readonly<Record<string, string>> }): string[] {
  return annotations?.[VOLUME_IMAGES]?.split(",") ?? [];
}
