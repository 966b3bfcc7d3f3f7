import type { Secret } from "@trireme/api";
import { BUSYBOX_IMAGE } from "../compose/labels.ts";
import { referenceOf, registryOf } from "./image-name.ts";

/** The group and resource by which RBAC authorizes the image API of a namespace. */
export const IMAGES_RESOURCE = { group: "trireme.dev", resource: "images" } as const;

/** Path of the image API. Each operation is a POST to `PATH/OPERATION?namespace=NAME`. */
export const IMAGE_API_PATH = "/apis/trireme.dev/v1/images";

/** Path at which an agent serves the requests of the image API. Only apiservers may use it. */
export const PROJECT_IMAGES_PATH = "/project-images/";

/** The body of the operation `inspect`. */
export interface InspectRequest {
  readonly image: string;
  readonly pull: "always" | "missing" | "never";
  /** Selects the nodes that may pull the image. */
  readonly architecture?: string | undefined;
  /** The reference of an earlier inspection. It stays valid, unless the name was pushed or `pull` is `always`. */
  readonly known?: string | undefined;
  /** Whether to return the reference of a pushed image without creating it. */
  readonly dryRun?: boolean | undefined;
  /** The containers that will run the image. The nodes with their volumes must have a new image before it is `found`. */
  readonly containers?: readonly string[] | undefined;
}

export interface InspectedImage {
  /** A name that always refers to this content. Built-in images keep their names. */
  readonly reference: string;
  readonly architectures: readonly string[];
  /**
   * `Volumes`, `ExposedPorts`, `User` and `Healthcheck`, as the image has them. If it sets PGDATA, also `Entrypoint`,
   * `Cmd` and a part of `Env`. Not validated.
   */
  readonly config: unknown;
}

/** The response of `inspect`. While it is `pending`, the client repeats the request. */
export type Inspection =
  | ({ readonly status: "found"; readonly image: InspectedImage } & Resolved)
  | ({ readonly status: "unchanged" } & Resolved)
  | Unresolved;

interface Resolved {
  /** Why the nodes cannot copy a pulled image from each other. */
  readonly notHeld?: string;
}

interface Unresolved {
  readonly status: "pending" | "missing";
  readonly message: string;
  /** The step of the pull that has failed: one of `EVENT_ACTIONS`. */
  readonly action?: string | undefined;
}

/** An apiserver's request to an agent. */
export interface NodeInspectRequest {
  readonly image: string;
  readonly policy: "Always" | "IfNotPresent" | "Never";
  /** The digest of the manifest, if the image is in the list of pushed images. */
  readonly pushed?: string | undefined;
  /** The namespace's image pull secrets. The node may not read them itself until it runs a pod that uses them. */
  readonly secrets: readonly Secret[];
  /** Whether to unpack the layers of a copy, which the first container would otherwise wait for. */
  readonly unpack?: boolean | undefined;
}

/** An image as an agent reports it. The apiserver verifies the digests. */
export interface NodeImage {
  readonly status: "found";
  /** Any indexes, the manifest for the node's platform, and its configuration, in base64. */
  readonly blobs: readonly string[];
  /** Whether the first blob is from the name's repository in a registry. */
  readonly isPulled: boolean;
}

/** An agent's response to `inspect`. */
export type NodeInspection = NodeImage | Unresolved;

/** The response of `list`. */
export interface ProjectImageList {
  readonly images: readonly { readonly name: string; readonly digest: string; readonly spare?: boolean }[];
  /** The architectures of the cluster's nodes. */
  readonly architectures: readonly string[];
}

const PROJECT_DOMAIN = ".trireme.local";

/** Returns the namespace that an image name belongs to: `shop` for `shop.trireme.local/web:1`. */
export function projectOfImage(image: string): string | undefined {
  const host = registryOf(image);
  return host.endsWith(PROJECT_DOMAIN) ? host.slice(0, -PROJECT_DOMAIN.length) : undefined;
}

/** Returns the name under which nodes store an image that was pushed for a namespace. */
export function projectImageName(namespace: string, image: string): string {
  const full = referenceOf(image);
  if (projectOfImage(image) === namespace) return full;
  const path = full.replace(/^[^/]*/, (host) => host.toLowerCase().replace(":", "_"));
  return `${namespace}${PROJECT_DOMAIN}/${path.replace(/^docker\.io\/(?:library\/)?/, "")}`;
}

const PINNED = /-sha256\.[0-9a-f]{12}$/;
const PULLED = /:pulled-sha256\.[0-9a-f]{64}$/;

/**
 * Returns the name that keeps one version of a pushed image for a namespace, such as
 * `shop.trireme.local/web:1-sha256.3fa4c2d81b09`. It has a tag instead of a digest, since nodes find pushed images by
 * name.
 */
export function pinnedImageName(namespace: string, image: string, digest: string): string {
  const [name = "", tag = ""] = referenceOf(image).replace(PINNED, "").split("/").at(-1)!.split(":");
  const suffix = digest.replace(":", ".").slice(0, "sha256.".length + 12);
  return `${namespace}${PROJECT_DOMAIN}/${name}:${tag.slice(0, 100)}-${suffix}`;
}

/**
 * Returns the name under which the nodes hold the image of a pin. For a pulled image it is like
 * `shop.trireme.local/postgres:pulled-sha256.DIGEST`, while pods keep the reference of the registry.
 */
export function heldImageName(namespace: string, reference: string): string {
  const [name = "", digest] = referenceOf(reference).split("/").at(-1)!.split("@");
  return digest === undefined ? reference : `${namespace}${PROJECT_DOMAIN}/${name}:pulled-${digest.replace(":", ".")}`;
}

/** Whether a name holds an image that a namespace has pulled from a registry. */
export function isPulledImageName(image: string): boolean {
  return projectOfImage(image) !== undefined && PULLED.test(image);
}

/** Whether a name keeps one version of an image for the revisions of a project. */
export function isPinnedImageName(image: string): boolean {
  return projectOfImage(image) !== undefined && (PINNED.test(image) || PULLED.test(image));
}

/** Whether an image is part of Trireme. Each node has the version of its own release and architecture. */
export function isBuiltInImage(image: string): boolean {
  return /^trireme\.local\/(?:pause:1|hello:[12])$/.test(image) || referenceOf(image) === BUSYBOX_IMAGE;
}

/** Returns a pinned name in the form `web:1@sha256:3fa4c2d81b09`, for messages. Other names stay unchanged. */
export function shownImageName(image: string): string {
  return isPinnedImageName(image) ? image.replace(/^[^/]*\/(.*)-sha256\./, "$1@sha256:") : image;
}
