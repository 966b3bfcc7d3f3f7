import { createHash } from "node:crypto";

/** Returns the key of an image in the list of pushed images. Its full name is not a valid key of a ConfigMap. */
export function pushedImageKey(name: string): string {
  return createHash("sha256").update(name).digest("hex").slice(0, 32);
}
