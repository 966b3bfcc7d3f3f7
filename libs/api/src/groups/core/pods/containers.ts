import type { Container } from "./container-schema.ts";
import type { PodSpec } from "./schema.ts";

/** Returns the init, regular and ephemeral containers of a pod or template, in this order. */
export function containersOf({ spec }: { readonly spec?: PodSpec | undefined }): Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? []), ...(spec?.ephemeralContainers ?? [])];
}
