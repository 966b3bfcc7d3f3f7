import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, flag, printer, text, wide } from "../../behavior/column.ts";
import type { PushedImage } from "./image.ts";
import { PUSHEDIMAGES } from "./resources.ts";

export const IMAGE_BEHAVIOR = behavior(PUSHEDIMAGES, {
  validate({ spec: { image, digest, kept } }, problems) {
    if (!/^[^@]+$/.test(image)) problems.invalid("spec.image", image, "must be a name without a digest");
    if (!/^sha256:[0-9a-f]{64}$/.test(digest)) problems.invalid("spec.digest", digest, "must be a SHA-256 digest");
    if (kept && !kept.since) problems.required("spec.kept.since");
  },
  printer: printer<PushedImage>([
    NAME,
    text("Image", "Full name of the image.", ({ spec }: PushedImage) => spec.image),
    flag("Kept", "Whether its namespace is deleted.", ({ spec }: PushedImage) => spec.kept !== undefined),
    AGE,
    wide(text("Digest", "Digest of the manifest.", ({ spec }: PushedImage) => spec.digest)),
  ]),
});
