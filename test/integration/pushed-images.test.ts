// Goal: an image pushed to one node is copied to another node, and is deleted once it is removed from the list of
// pushed images. Method: two real containerd instances with the agent's image components and no control plane.
import { createHash } from "node:crypto";
import type { Node } from "@trireme/api";
import { systemClock as clock } from "@trireme/base";
import { heldImageName } from "@trireme/contracts";
import { ContentStore, type Cri, createCri } from "@trireme/cri";
import { BlobUploads, PushedImages } from "@trireme/node-agent";
import { silentLogger as log } from "@trireme/telemetry";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type NodeHost, createNodeHost } from "./node-host.ts";

const NAME = "docker.io/library/shop:latest";
const digestOf = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;

/** Blobs for a dummy image. Their content is irrelevant. */
const layer = Buffer.alloc(3_000_000, "layer");
const config = Buffer.from(
  JSON.stringify({ architecture: "amd64", os: "linux", rootfs: { type: "layers", diff_ids: [digestOf(layer)] } }),
);
const manifest = Buffer.from(
  JSON.stringify({
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config: { mediaType: "application/vnd.oci.image.config.v1+json", digest: digestOf(config), size: config.length },
    layers: [{ mediaType: "application/vnd.oci.image.layer.v1.tar", digest: digestOf(layer), size: layer.length }],
  }),
);
const lease = digestOf(manifest);

interface TestNode {
  readonly host: NodeHost;
  readonly cri: Cri;
  readonly store: ContentStore;
  readonly images: PushedImages;
}

describe("pushed images", () => {
  let listed = new Map<string, string>();
  const listeners: (() => void)[] = [];
  let source: TestNode;
  let other: TestNode;

  const setList = (entries: readonly [string, string][]): void => {
    listed = new Map(entries);
    for (const listener of listeners) listener();
  };
  const startNode = async (octet: number, peer?: ContentStore): Promise<TestNode> => {
    const host = await createNodeHost(octet);
    const cri = createCri({ socket: host.socket });
    const store = new ContentStore(host.socket);
    const peers = {
      names: () => (peer === undefined ? [] : ["source"]),
      list: (): Node[] => (peer === undefined ? [] : [{ metadata: { name: "source" } }]),
      read: (_: Node, digest: string, offset: number) => peer!.read(digest, offset),
    };
    const list = {
      get current() {
        return listed;
      },
      spare: [],
      hasSynced: true,
      start: (onChange: () => void) => void listeners.push(onChange),
      stop: () => undefined,
      confirmRemoval: async (name: string) => !listed.has(name),
    };
    const images = new PushedImages({
      cri,
      store,
      peers,
      list,
      clock,
      log,
      quarantine: { run: (_namespace, _image, call) => call() },
      syncBlobs: async () => undefined,
      room: { makeRoom: async () => undefined },
      projectOf: (namespace) => namespace,
    });
    images.start();
    return { host, cri, store, images };
  };

  beforeAll(async () => {
    source = await startNode(205);
    other = await startNode(204, source.store);
  });
  afterAll(() => {
    for (const node of [source, other]) {
      node?.images.stop();
      node?.store.close();
      node?.cri.close();
      node?.host.destroy();
    }
  });

  it("receives blobs in parts, continues after an interruption, and verifies them", async () => {
    const { store } = source;
    await store.createLease(lease);
    const send = async (uploads: BlobUploads, content: Buffer, offset: number, end = content.length) => {
      const part = { digest: digestOf(content), lease, offset, size: content.length };
      return uploads.append({ ...part, data: content.subarray(offset, end) });
    };
    const interrupted = new BlobUploads(store, clock);
    expect(await send(interrupted, layer, 0, 1_000_000)).toBe(1_000_000);
    expect(await interrupted.received(digestOf(layer), lease)).toBe(1_000_000);
    const uploads = new BlobUploads(store, clock);
    expect(await send(uploads, layer, 2_000_000)).toBe(1_000_000);
    for (const [content, offset] of [
      [layer, 1_000_000],
      [config, 0],
      [manifest, 0],
    ] as const) {
      expect(await send(uploads, content, offset)).toBe(content.length);
      expect(await uploads.received(digestOf(content), lease)).toBeUndefined();
    }
    const wrong = { digest: digestOf(Buffer.from("right")), lease, offset: 0, size: 5 };
    await expect(uploads.append({ ...wrong, data: Buffer.from("wrong") })).rejects.toThrow("digest");
    expect(await uploads.append({ ...wrong, data: Buffer.from("right") })).toBe(5);
  });

  it("copies an image from the node that has it", async () => {
    setList([[NAME, lease]]);
    const id = digestOf(config);
    // The source node already has the blobs from the upload. The other node must copy them from it.
    expect(await source.images.provide("shop")).toEqual({ id, copied: true });
    expect(await other.images.provide("shop")).toEqual({ id, copied: true });
    expect(await other.images.provide("shop")).toEqual({ id, copied: false });
    // Removing an image triggers containerd's garbage collection, which the layer must survive.
    other.host.ctr("images", "rm", "--sync", "local.test/busybox:1");
    expect(await other.store.info(digestOf(layer))).toMatchObject({ size: layer.length });
  });

  it("copies the index of a pulled image, and only the manifest for the node's platform", async () => {
    const entry = (architecture: string, digest: string) => ({ digest, platform: { os: "linux", architecture } });
    const own = entry(process.arch.replace("x64", "amd64"), lease);
    const index = Buffer.from(JSON.stringify({ manifests: [entry("s390x", digestOf(Buffer.from("absent"))), own] }));
    const digest = digestOf(index);
    await source.store.createLease(digest);
    await new BlobUploads(source.store, clock).append({
      digest,
      lease: digest,
      offset: 0,
      size: index.length,
      data: index,
    });
    const name = heldImageName("shop", `app@${digest}`);
    setList([...listed, [name, digest]]);
    await source.images.provide(name);
    expect(await other.images.provide(name)).toHaveProperty("id", digestOf(config));
    expect(await other.images.provide(name)).toHaveProperty("copied", false);
    // A node that joins later needs the index too.
    await other.store.collectGarbage();
    expect(await other.store.info(digest)).toMatchObject({ size: index.length });
    // The collector finds the image of a name by its content, and no image for content that the node lacks.
    const before = [...listed];
    setList([...before, ["absent", digestOf(Buffer.from("absent"))]]);
    expect(await other.images.ids()).toEqual(new Map([NAME, name].map((one) => [one, digestOf(config)])));
    expect(await other.images.wasListed(digestOf(config))).toBe(true);
    setList(before);
  });

  it("refuses a pulled image whose configuration names layers that its manifest lacks", async () => {
    const data = Buffer.from(JSON.stringify({ ...JSON.parse(manifest.toString()), layers: [] }));
    const digest = digestOf(data);
    await source.store.createLease(digest);
    await new BlobUploads(source.store, clock).append({ digest, lease: digest, offset: 0, size: data.length, data });
    const name = heldImageName("shop", `forged@${digest}`);
    setList([...listed, [name, digest]]);
    await expect(source.images.provide(name)).rejects.toThrow("must list each layer");
  });

  it("removes an image that is no longer in the list", async () => {
    setList([]);
    for (const { store } of [source, other]) {
      await expect.poll(() => store.manifestOf(NAME), { timeout: 20_000 }).toBeUndefined();
    }
    await expect(other.images.provide("shop")).rejects.toThrow("was not pushed");
  });
});
