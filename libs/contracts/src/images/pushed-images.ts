/** URL path of the agent's image API, which clients reach through the `nodes/proxy` subresource. */
export const IMAGES_PATH = "/images/";
