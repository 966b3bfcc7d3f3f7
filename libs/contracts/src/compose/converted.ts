/** Lets the output of `tri compose convert` be applied over a project that `tri apply` has made. */
import { CONVERTED, type KubeObject, type ManagedFieldsEntry } from "@trireme/api";

/** The field manager of releases, whatever their source. It distinguishes their objects from others with the same labels. */
export const COMPOSE_MANAGER = "tri-compose";
/** The field manager of the manifests that `tri` applies. */
export const MANIFEST_MANAGER = "tri";
/** The default field manager of the gRPC method Apply. */
export const APPLY_MANAGER = "trireme";

/** Whether an update applies converted output over an object of `tri apply`. */
export function isConvertedOver(object: KubeObject, old: KubeObject | undefined): boolean {
  if (object.metadata.annotations?.[CONVERTED] === undefined || old?.metadata.annotations?.[CONVERTED]) return false;
  return old !== undefined && isReleased(old);
}

interface Managed {
  readonly metadata: { readonly managedFields?: readonly ManagedFieldsEntry[] | undefined };
}

/** Whether a release of a project has written an object. Its source may be a compose file or a manifest. */
export function isReleased({ metadata }: Managed): boolean {
  return metadata.managedFields?.some(({ manager }) => manager === COMPOSE_MANAGER) ?? false;
}
