/** The built-in provisioner. It creates each volume as a directory on the node selected by the scheduler. */
export const LOCAL_PATH_PROVISIONER = "trireme.dev/local-path";
/** The StorageClass of that provisioner. */
export const LOCAL_PATH_CLASS = "local-path";
/** Finalizer on local-path volumes. The agent removes it after deleting the volume's directory. */
export const LOCAL_PATH_FINALIZER = "trireme.dev/local-path";
/** Annotation on a Node: parent directory of its local-path volumes. */
export const LOCAL_PATH_ROOT = "trireme.dev/local-path-root";
