import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import type { ConvertOptions } from "./conversion.ts";

/**
 * Returns a function that turns the checksum of secret data into one that the role `view` may read: without the
 * project's key, it confirms no guess. A checksum that is deployed already stays, since a new one would restart the
 * service, and old ReplicaSets and the history would still have the old one.
 */
export function checksumConcealer({ checksumKey, storage }: ConvertOptions): (sum: string) => string {
  if (checksumKey === undefined) return (sum) => sum;
  const deployed = new Set(JSON.stringify([storage?.workloads, storage?.claims]).match(/\b[\da-f]{8}\b/g));
  const key = utf8ToBytes(checksumKey);
  return (sum) => (deployed.has(sum) ? sum : bytesToHex(hmac(sha256, key, utf8ToBytes(sum))).slice(0, sum.length));
}
