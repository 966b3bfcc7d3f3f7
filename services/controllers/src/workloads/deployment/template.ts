import { type PodTemplateSpec, canonicalTemplate } from "@trireme/api";
import { fnv1a } from "@trireme/base";
import { SAFE_ALPHABET } from "../../shared/names.ts";

/** Returns a short hash of the template and the collision count. */
export function templateHash(template: PodTemplateSpec, collisionCount: number | undefined): string {
  const text = canonicalTemplate(template) + (collisionCount === undefined ? "" : `#${collisionCount}`);
  return String(fnv1a(text))
    .split("")
    .map((digit) => SAFE_ALPHABET[digit.charCodeAt(0) % SAFE_ALPHABET.length])
    .join("");
}
