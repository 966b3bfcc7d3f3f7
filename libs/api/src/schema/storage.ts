/** StorageClasses. */
import { type Infer, bool, list, map, packageOf, ref, str } from "./message.ts";
import { TopologySelectorTerm } from "./core-storage.ts";
import { ObjectMeta } from "./meta.ts";

const storage = packageOf("io.k8s.api.storage.v1", "storage.k8s.io", "v1");

export const StorageClass = storage.kind("StorageClass", {
  metadata: ref(1, ObjectMeta).always(),
  provisioner: str(2).required(),
  parameters: map(3, "string"),
  reclaimPolicy: str(4).oneOf("Delete", "Retain").explicit(),
  mountOptions: list(5, "string"),
  allowVolumeExpansion: bool(6).explicit(),
  volumeBindingMode: str(7).oneOf("Immediate", "WaitForFirstConsumer").explicit(),
  allowedTopologies: list(8, TopologySelectorTerm),
});
export interface StorageClass extends Infer<typeof StorageClass> {}
