/** Images that were pushed to the nodes. `kubectl explain pushedimage` describes the fields. */
import { type Infer, bool, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const KeptImage = trireme("KeptImage", {
  since: time(1).always(),
  namespaceUID: str(2).neverOmitted().always(),
});

export const PushedImageSpec = trireme("PushedImageSpec", {
  image: str(1).neverOmitted().always(),
  digest: str(2).neverOmitted().always(),
  kept: ref(3, KeptImage),
  spare: bool(4),
});
export interface PushedImageSpec extends Infer<typeof PushedImageSpec> {}

export const PushedImage = trireme.kind("PushedImage", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, PushedImageSpec).always(),
});
export interface PushedImage extends Infer<typeof PushedImage> {}
