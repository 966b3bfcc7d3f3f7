import type { PushedImage, Resource } from "@trireme/api";
import { pushedImageKey } from "@trireme/client";
import { forbidden } from "../registry/errors.ts";
import type { AdmissionPlugin } from "./plugin.ts";

export const isImageResource = ({ group, resource }: Resource): boolean =>
  group === "trireme.dev" && resource === "pushedimages";

/** Permits one object for each image. */
export const pushedImages: AdmissionPlugin = {
  name: "PushedImages",
  appliesTo: ({ resource }) => isImageResource(resource),
  validate({ object, resource }) {
    const { metadata, spec } = object as PushedImage;
    const name = pushedImageKey(spec.image);
    if (metadata.name !== name)
      throw forbidden(resource, metadata.name, `the object of ${spec.image} must be named ${name}`);
    return [];
  },
};
