/** A node has this condition while it fails to copy an image that all nodes hold. The message has the cause. */
export const IMAGES_MISSING = "ImagesMissing";
