import type { ConfigMap } from "@trireme/api";

/** ConfigMap that lists the images pushed to the nodes. Each value is `NAME@DIGEST`, using the manifest digest. */
export const PUSHED_IMAGES_CONFIGMAP = { namespace: "kube-system", name: "trireme-images" } as const;

/** URL path of the agent's image API, which clients reach through the `nodes/proxy` subresource. */
export const IMAGES_PATH = "/images/";

/** Maximum size of a blob upload chunk, in bytes. Small enough to send within 15 s on a slow connection. */
export const MAX_BLOB_PART = 1024 * 1024;

/** Returns the digests of pushed images by full name, such as `docker.io/library/shop:1`. Ignores malformed values. */
export function pushedImages(data: ConfigMap["data"]): ReadonlyMap<string, string> {
  const matches = Object.values(data ?? {}).map((value) => /^([^@]+)@(sha256:[0-9a-f]{64})$/.exec(value));
  return new Map(matches.flatMap((match): [string, string][] => (match === null ? [] : [[match[1]!, match[2]!]])));
}
