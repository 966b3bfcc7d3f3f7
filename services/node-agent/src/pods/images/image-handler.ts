import type { IncomingMessage, ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Node } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ContentStore } from "@trireme/cri";
import { type NodeInspectRequest, isImageName } from "@trireme/contracts";
import { callerOf } from "../../cluster/peer-identity.ts";
import { readBody, sendError, sendJson } from "../../cluster/http-json.ts";
import { type BlobUploads, appendStream } from "./blob-uploads.ts";
import type { DiskRoom } from "./disk-room.ts";
import type { ImageInspector } from "./image-inspector.ts";
import { type Blob, isDigest, spaceFor } from "./manifest.ts";
import type { ProjectUploads } from "./project-uploads.ts";
import { type PushedImages, SHARED, isShared } from "./pushed-images.ts";

/** Maximum number of digests per request. Images have at most 128 layers. */
const MAX_DIGESTS = 1000;

export interface ImageHandlerOptions {
  readonly store: ContentStore;
  readonly uploads: BlobUploads;
  readonly projects: ProjectUploads;
  readonly inspector: ImageInspector;
  readonly images: PushedImages;
  readonly room: DiskRoom;
  readonly nodes: { get(namespace: string, name: string): Node | undefined };
}

/**
 * HTTP handler for pushed images. POST requests come from administrators through an apiserver (`nodes/proxy`). `lease`
 * is the digest of the image's manifest.
 *
 * - `GET blobs/DIGEST?offset=N`: downloads a blob of a pushed image. Also open to other nodes.
 * - `POST blobs?lease=DIGEST` with a list of digests and sizes: returns the bytes received of each missing blob.
 * - `POST blobs/DIGEST?lease=DIGEST&offset=N&size=N`: appends the body and returns the bytes received so far.
 * - `POST images?name=NAME&digest=DIGEST`: installs a registered pushed image on this node.
 */
export class ImageHandler {
  private readonly options: ImageHandlerOptions;

  constructor(options: ImageHandlerOptions) {
    this.options = options;
  }

  /** Handles a request. `path` is relative to the handler's prefix. */
  async handle(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    await this.route(path, request, response).catch((thrown: unknown) => sendError(response, thrown));
  }

  /**
   * Handles a request that an apiserver makes for the user of a namespace, with the parameters `namespace` and `uid`.
   *
   * - `POST inspect` with a {@link NodeInspectRequest}.
   * - `POST sizes` with a list of digests: returns the size of each that is part of an image of the namespace.
   * - `POST begin?lease=DIGEST` with a list of digests and sizes: returns the offset of each blob that must be sent.
   * - `POST upload?digest=DIGEST&offset=N`: appends the body and returns the bytes received so far.
   * - `POST commit?digest=DIGEST`: verifies that the image with this manifest is complete.
   */
  async handleProject(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      sendJson(response, await this.routeProject(path, request));
    } catch (thrown) {
      sendError(response, thrown);
    }
  }

  private async routeProject(path: string, request: IncomingMessage): Promise<object> {
    const { inspector, nodes, projects } = this.options;
    if (request.method !== "POST" || callerOf(request.socket as TLSSocket, nodes).node !== undefined) {
      throw new TriremeError("Forbidden", "only apiservers may use this path");
    }
    const { searchParams: query } = new URL(request.url ?? "/", "https://node");
    const namespace = query.get("namespace") ?? "";
    // There is no uid before the namespace exists.
    const uid = query.get("uid") ?? namespace;
    if (path === "upload") {
      const digest = digestOf(query, "digest");
      const append = (offset: number, data: Buffer) => projects.append(uid, digest, offset, data);
      return { offset: await appendStream(request, numberOf(query, "offset"), append) };
    }
    const body = await readBody(request);
    switch (path) {
      case "inspect":
        return inspector.inspect(namespace, JSON.parse(body.toString()) as NodeInspectRequest);
      case "sizes":
        return projects.sizes(namespace, parseDigests(body));
      case "begin":
        return projects.begin(namespace, uid, digestOf(query, "lease"), parseBlobs(body));
      case "commit":
        await projects.commit(uid, digestOf(query, "digest"));
        return {};
      default:
        throw new TriremeError("NotFound", `no such path: ${path}`);
    }
  }

  private async route(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { images, room, uploads } = this.options;
    const { searchParams: query } = new URL(request.url ?? "/", "https://node");
    const [collection, digest] = path.split("/");
    const caller = callerOf(request.socket as TLSSocket, this.options.nodes);
    if (request.method === "GET" && collection === "blobs" && isDigest(digest ?? null)) {
      return this.sendBlob(digest!, numberOf(query, "offset"), response);
    }
    if (request.method !== "POST" || caller.node !== undefined) {
      throw new TriremeError("Forbidden", `only apiservers may send ${request.method} requests to this path`);
    }
    if (path === "images") {
      const name = query.get("name") ?? "";
      if (!isImageName(name)) throw new TriremeError("BadRequest", `name: "${name}" is not a valid image name`);
      return sendJson(response, await images.expect(name, digestOf(query, "digest")));
    }
    const lease = digestOf(query, "lease");
    if (path === "blobs") return sendJson(response, await this.findMissing(parseBlobs(await readBody(request)), lease));
    if (collection !== "blobs" || !isDigest(digest ?? null))
      throw new TriremeError("NotFound", `no such path: ${path}`);
    const size = numberOf(query, "size");
    const append = async (offset: number, data: Buffer): Promise<number> => {
      await room.checkRoom(data.length);
      return uploads.append({ digest: digest!, lease, offset, size, data });
    };
    sendJson(response, { offset: await appendStream(request, numberOf(query, "offset"), append) });
  }

  /** Returns the upload offset of each missing blob. Blobs that are already present are leased and marked as shared. */
  private async findMissing(blobs: readonly Blob[], lease: string): Promise<Record<string, number>> {
    const { room, store, uploads } = this.options;
    const absent: Blob[] = [];
    for (const blob of blobs) if ((await store.info(blob.digest)) === undefined) absent.push(blob);
    await room.makeRoom(spaceFor(absent));
    await store.createLease(lease);
    const missing: Record<string, number> = {};
    for (const { digest } of blobs) {
      const offset = await uploads.received(digest, lease);
      if (offset !== undefined) missing[digest] = offset;
      // Share the blob with peers, because the client does not upload blobs that exist on any node.
      else await store.label(digest, SHARED);
    }
    return missing;
  }

  private async sendBlob(digest: string, offset: number, response: ServerResponse): Promise<void> {
    const { store } = this.options;
    const found = await store.info(digest);
    if (found === undefined || !isShared(found.labels)) {
      throw new TriremeError("NotFound", `this node has no pushed image with the blob ${digest}`);
    }
    const length = Math.max(0, found.size - offset);
    response.writeHead(200, { "content-type": "application/octet-stream", "content-length": length });
    if (length === 0) return void response.end();
    await pipeline(Readable.from(store.read(digest, offset)), response);
  }
}

function parseDigests(body: Buffer): string[] {
  const digests = JSON.parse(body.toString()) as string[];
  if (Array.isArray(digests) && digests.length <= MAX_DIGESTS && digests.every(isDigest)) return digests;
  throw new TriremeError("BadRequest", `the body must list at most ${MAX_DIGESTS} digests`);
}

function parseBlobs(body: Buffer): Blob[] {
  const blobs = JSON.parse(body.toString()) as readonly (Partial<Blob> | null)[];
  const isBlob = (one: Partial<Blob> | null): one is Blob =>
    typeof one?.digest === "string" && isDigest(one.digest) && Number.isSafeInteger(one.size) && one.size! > 0;
  if (Array.isArray(blobs) && blobs.length <= MAX_DIGESTS && blobs.every(isBlob)) return blobs;
  throw new TriremeError("BadRequest", `the body must list the digests and sizes of at most ${MAX_DIGESTS} blobs`);
}

function digestOf(query: URLSearchParams, name: string): string {
  const digest = query.get(name);
  if (isDigest(digest)) return digest;
  throw new TriremeError("BadRequest", `${name}: "${digest ?? ""}" is not a sha256 digest`);
}

function numberOf(query: URLSearchParams, name: string): number {
  const number = Number(query.get(name) ?? 0);
  if (Number.isSafeInteger(number) && number >= 0) return number;
  throw new TriremeError("BadRequest", `${name}: "${query.get(name)}" is not a valid byte count`);
}
