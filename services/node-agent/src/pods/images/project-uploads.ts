import { type Hash, createHash } from "node:crypto";
import { type Clock, TriremeError, ignoring } from "@trireme/base";
import type { ContentStore } from "@trireme/cri";
import { isPulledImageName, projectOfImage } from "@trireme/contracts";
import { BlobUploads } from "./blob-uploads.ts";
import type { DiskRoom } from "./disk-room.ts";
import { type Blob, MAX_PROJECT_GIB, blobSizes, readManifest, spaceFor, totalSize } from "./manifest.ts";
import { type PushedImages, SHARED } from "./pushed-images.ts";
import { verifyImage } from "./verify-image.ts";

/** Maximum number of blobs in a namespace's unfinished pushes. */
const MAX_PENDING = 2000;
/** Maximum number of a namespace's unfinished pushes. Each has a lease in containerd, even if it has no blobs. */
const MAX_LEASES = 1000;
/** How long an unfinished push counts: the duration of its lease. */
const PENDING_MS = 24 * 60 * 60 * 1000;

interface Upload {
  readonly size: number;
  readonly expiresAt: number;
  lease: string;
  hash: Hash;
  offset: number;
  isWriting: boolean;
}

interface Project {
  /** The project in whose limit the namespace counts. */
  readonly owner: string;
  readonly uploads: BlobUploads;
  readonly pending: Map<string, Upload>;
  /** The expiry of each unfinished push, by lease. */
  readonly leases: Map<string, number>;
}

export interface ProjectUploadsOptions {
  readonly store: ContentStore;
  readonly images: Pick<PushedImages, "entries">;
  readonly room: DiskRoom;
  /** Returns the project in whose limit a namespace counts. */
  readonly projectOf: (namespace: string) => string;
  readonly clock: Clock;
}

/**
 * Receives the images of namespaces. A namespace must send each blob once, even if the node has it: the digest of a
 * layer must not be enough to obtain it. Blobs belong to the `uid` of the namespace, since its name can be reused.
 */
export class ProjectUploads {
  private readonly options: ProjectUploadsOptions;
  private readonly projects = new Map<string, Project>();
  /** The running commit of each namespace. */
  private readonly commits = new Map<string, { readonly digest: string; readonly done: Promise<void> }>();

  constructor(options: ProjectUploadsOptions) {
    this.options = options;
  }

  /** Returns the sizes of those blobs that the images of a namespace have on this node. `begin` requests none of them. */
  async sizes(namespace: string, digests: readonly string[]): Promise<Record<string, number>> {
    const stored = await this.storedBlobs((one) => one === namespace);
    return Object.fromEntries([...stored].filter(([digest, size]) => size > 0 && digests.includes(digest)));
  }

  /** Announces the blobs of an image. Returns the offset of each that must be sent. Throws Forbidden above the limits. */
  async begin(namespace: string, uid: string, lease: string, blobs: readonly Blob[]): Promise<Record<string, number>> {
    const { clock, projectOf, room, store } = this.options;
    const owner = projectOf(namespace);
    const stored = await this.storedBlobs((one) => one === namespace);
    const counted = await this.storedBlobs((one) => projectOf(one) === owner);
    // The namespace may have pushed its images to another node, or before its creation.
    for (const { digest } of blobs) if (stored.get(digest)) await store.label(digest, { [ownerLabel(uid)]: "true" });
    const missing: Blob[] = [];
    for (const blob of blobs) if (!(await this.owns(uid, blob.digest))) missing.push(blob);
    // A push above the quota is refused below, and must not cost other projects their spare images.
    if (totalSize(missing) <= MAX_PROJECT_GIB * 2 ** 30) await room.makeRoom(spaceFor(missing));
    const { leases, pending, uploads } = this.uploadsOf(uid, owner);
    if (!leases.has(lease) && leases.size >= MAX_LEASES) {
      const reason = `namespace "${namespace}" has left ${MAX_LEASES} pushes unfinished within a day`;
      throw new TriremeError("Forbidden", `exceeded quota: ${reason}`, { fix: "try again later" });
    }
    for (const digest of stored.keys()) pending.delete(digest);
    const added = missing.filter(({ digest, size }) => pending.get(digest)?.size !== size);
    const unfinished = [...this.projects.values()].flatMap((one) => (one.owner === owner ? [...one.pending] : []));
    const sizes = [
      ...counted.values(),
      ...unfinished.flatMap(([digest, { size }]) => (counted.get(digest) === size ? [] : size)),
      ...added.map(({ size }) => size),
    ];
    if (
      sizes.reduce((sum, size) => sum + size, 0) > MAX_PROJECT_GIB * 2 ** 30 ||
      pending.size + added.length > MAX_PENDING
    ) {
      throw new TriremeError(
        "Forbidden",
        `exceeded quota: the images of namespace "${owner}", its clones and their unfinished pushes of the last day are limited to ${MAX_PROJECT_GIB} GiB`,
        { fix: "remove images with `tri image rm`" },
      );
    }
    if (added.some(({ digest }) => (pending.get(digest)?.offset ?? 0) > 0)) {
      throw new TriremeError("BadRequest", "the size of a blob differs from that in an unfinished push");
    }
    const expiresAt = clock.monotonic() + PENDING_MS;
    leases.set(lease, expiresAt);
    for (const { digest, size } of added) pending.set(digest, { size, expiresAt, lease, ...unsent() });
    const offsets: Record<string, number> = {};
    for (const { digest } of missing) {
      const upload = pending.get(digest)!;
      // The blob was received, and then deleted with its image.
      if (upload.offset >= upload.size) Object.assign(upload, unsent());
      upload.lease = lease;
      offsets[digest] = upload.offset;
    }
    await store.createLease(lease);
    // Lease the other blobs, so that they stay if their images are removed during the push.
    for (const { digest } of blobs) if (!(digest in offsets)) await uploads.received(digest, lease);
    return offsets;
  }

  /** Appends a part of an announced blob, and returns the offset at which to continue. */
  async append(uid: string, digest: string, offset: number, data: Buffer): Promise<number> {
    const { room, store } = this.options;
    // Concurrent pushes have all seen the same free space.
    await room.checkRoom(data.length);
    const { pending, uploads } = this.projects.get(uid) ?? {};
    const upload = pending?.get(digest);
    if (upload === undefined || uploads === undefined) throw interrupted(digest);
    if (upload.isWriting) throw new TriremeError("TooManyRequests", `another part of ${digest} is being written`);
    if (offset !== upload.offset || offset >= upload.size) return upload.offset;
    const { lease, size } = upload;
    if (offset + data.length > size) throw new TriremeError("BadRequest", `${digest} exceeds its announced size`);
    upload.isWriting = true;
    try {
      // Another namespace may have stored the blob meanwhile. A digest that differs is reported below.
      await ignoring(["AlreadyExists", "Conflict"], uploads.append({ digest, lease, offset, size, data }));
      upload.hash.update(data);
      upload.offset += data.length;
      if (upload.offset < size) return upload.offset;
      if (`sha256:${upload.hash.digest("hex")}` !== digest) {
        throw new TriremeError("BadRequest", `the content does not match the digest ${digest}`);
      }
      if ((await store.info(digest)) === undefined) throw interrupted(digest);
      await store.label(digest, { [ownerLabel(uid)]: "true" });
      return size;
    } finally {
      upload.isWriting = false;
    }
  }

  /**
   * Shares an image's blobs with other nodes. Throws unless the namespace has sent all of them. Reading large layers may
   * outlast the request, so a repeated request joins the running one.
   */
  async commit(uid: string, digest: string): Promise<void> {
    const running = this.commits.get(uid) ?? {
      digest,
      done: this.verify(uid, digest).finally(() => this.commits.delete(uid)),
    };
    if (running.digest !== digest) throw new TriremeError("TooManyRequests", "another image is being verified");
    this.commits.set(uid, running);
    await running.done;
    this.projects.get(uid)?.leases.delete(digest);
  }

  stop(): void {
    for (const { uploads } of this.projects.values()) uploads.stop();
  }

  private async verify(uid: string, digest: string): Promise<void> {
    const { room, store } = this.options;
    if (!(await this.owns(uid, digest))) throw interrupted(digest);
    const { manifest } = await readManifest(store, digest);
    const digests = [digest, ...[manifest.config, ...manifest.layers].map((blob) => blob.digest)];
    for (const one of digests) if (!(await this.owns(uid, one))) throw interrupted(one);
    const unpackedBytes = await verifyImage(store, digest, manifest);
    await room.makeRoom(unpackedBytes).catch(async (thrown: unknown) => {
      await store.deleteLease(digest);
      throw thrown;
    });
    for (const one of digests) await store.label(one, SHARED);
  }

  private async owns(uid: string, digest: string): Promise<boolean> {
    const labels = (await this.options.store.info(digest))?.labels ?? {};
    return ownerLabel(uid) in labels;
  }

  /** Returns the sizes of the blobs of these namespaces' pushed images on this node, by digest. */
  private storedBlobs(isCounted: (namespace: string) => boolean): Promise<Map<string, number>> {
    const { images, store } = this.options;
    const manifests = [...images.entries()].flatMap(([name, digest]) =>
      isCounted(projectOfImage(name) ?? "") && !isPulledImageName(name) ? digest : [],
    );
    return blobSizes(store, manifests);
  }

  /** Returns the uploads of a namespace, after removing the expired ones of all. */
  private uploadsOf(uid: string, owner: string): Project {
    const { clock, store } = this.options;
    for (const [name, { leases, pending }] of this.projects) {
      for (const [digest, { expiresAt }] of pending) if (expiresAt < clock.monotonic()) pending.delete(digest);
      for (const [lease, expiresAt] of leases) if (expiresAt < clock.monotonic()) leases.delete(lease);
      if (pending.size + leases.size === 0) this.projects.delete(name);
    }
    const project = this.projects.get(uid) ?? {
      owner,
      uploads: new BlobUploads(store, clock, `project-${uid}`),
      pending: new Map(),
      leases: new Map(),
    };
    this.projects.set(uid, project);
    return project;
  }
}

/** Returns the label of the blobs that a namespace may use in its images. */
const ownerLabel = (uid: string): string => `trireme.io/project.${uid}`;

function unsent(): Pick<Upload, "hash" | "offset" | "isWriting"> {
  return { hash: createHash("sha256"), offset: 0, isWriting: false };
}

/** The client responds to Conflict by announcing the blobs again. */
function interrupted(digest: string): TriremeError {
  return new TriremeError("Conflict", `the node has not received ${digest}; push the image again`);
}
