/** URL path of the agent's image API, which clients reach through the `nodes/proxy` subresource. */
export const IMAGES_PATH = "/images/";

/** Maximum size of a blob upload chunk, in bytes. Small enough to send within 15 s on a slow connection. */
export const MAX_BLOB_PART = 1024 * 1024;
