import type { StorageClass } from "@trireme/api";

/** The built-in provisioner. It creates each volume as a directory on the node selected by the scheduler. */
export const LOCAL_PATH_PROVISIONER = "trireme.dev/local-path";
/** The StorageClass of that provisioner. */
export const LOCAL_PATH_CLASS = "local-path";
/** Its StorageClass while an add-on, such as Rancher's local-path-provisioner, has the name `local-path`. */
export const FALLBACK_LOCAL_PATH_CLASS = "trireme-local-path";
/** Finalizer on local-path volumes. The agent removes it after deleting the volume's directory. */
export const LOCAL_PATH_FINALIZER = "trireme.dev/local-path";

/** Returns the name of the built-in StorageClass in a cluster with these classes. */
export function localPathClassName(classes: readonly StorageClass[]): string {
  const { provisioner = LOCAL_PATH_PROVISIONER } = classes.find((one) => one.metadata.name === LOCAL_PATH_CLASS) ?? {};
  return provisioner === LOCAL_PATH_PROVISIONER ? LOCAL_PATH_CLASS : FALLBACK_LOCAL_PATH_CLASS;
}
