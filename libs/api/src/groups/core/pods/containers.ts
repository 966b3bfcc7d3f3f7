import type { Container } from "./container-schema.ts";
import type { PodSpec } from "./schema.ts";

/** Returns the init, regular and ephemeral containers of a pod or template, in this order. */
export function containersOf({ spec }: { readonly spec?: PodSpec | undefined }): Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? []), ...(spec?.ephemeralContainers ?? [])];
}

/** Returns the images of a pod or template: those of its containers, then those of its volumes. */
export function podImages(pod: { readonly spec?: PodSpec | undefined }): string[] {
  const ofVolumes = (pod.spec?.volumes ?? []).map(({ image }) => image?.reference);
  return [...containersOf(pod).map(({ image }) => image), ...ofVolumes].filter((image) => image !== undefined);
}
