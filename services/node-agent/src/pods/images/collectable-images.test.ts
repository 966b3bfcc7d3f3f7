import type { Pod } from "@trireme/api";
import type { Container, Image } from "@trireme/cri";
import { describe, expect, it } from "vitest";
import { type ImageState, collectableImages } from "./collectable-images.ts";
import type { PullRecord } from "./pull-records.ts";

const REPOSITORY = "docker.io/library/app";
const image: Image = {
  id: "sha256:1",
  repoTags: [`${REPOSITORY}:latest`],
  repoDigests: [`${REPOSITORY}@sha256:2`],
  size: 10n,
  username: "",
  pinned: false,
};
const record: PullRecord = { access: new Map([[REPOSITORY, "everyone"]]), usedAt: 0 };
const podWith = (name: string): Pod => ({
  metadata: { name: "p" },
  spec: { containers: [{ name: "c", image: name }] },
});
const container = (imageRef: string): Container => ({ imageRef }) as Container;
const UNUSED: ImageState = {
  images: [image],
  containers: [],
  pods: [],
  pushed: [],
  spare: [],
  idOf: () => undefined,
  wasListed: () => false,
  recordOf: () => record,
  orphanedAt: new Map(),
  now: 600_000,
};

describe("collectableImages", () => {
  it.each<[name: string, isCollectable: boolean, change: Partial<ImageState>]>([
    ["unused", true, {}],
    ["of a pod", false, { pods: [podWith("app")] }],
    ["of a pod, by digest", false, { pods: [podWith("app:3@sha256:2")] }],
    ["with another tag than a pod's", true, { pods: [podWith("app:2")] }],
    ["of a container", false, { containers: [container("sha256:1")] }],
    ["of a container, by digest", false, { containers: [container(`${REPOSITORY}@sha256:2`)] }],
    ["used a minute ago", false, { now: 60_000 }],
    ["that was also pushed", false, { pushed: [`${REPOSITORY}:latest`] }],
    ["pinned", false, { images: [{ ...image, pinned: true }] }],
    ["loaded by hand", false, { recordOf: () => undefined }],
    ["also loaded under another name", false, { images: [{ ...image, repoTags: ["local.test/app:1"] }] }],
    ["whose names belong to newer images", true, { images: [{ ...image, repoTags: [], repoDigests: [] }] }],
    [
      "without a name, of a container",
      false,
      { images: [{ ...image, repoTags: [], repoDigests: [] }], containers: [container("sha256:1")] },
    ],
    ["without a digest", false, { images: [{ ...image, repoDigests: [] }] }],
  ])("an image %s: %s", (_, isCollectable, change) => {
    const state = { ...UNUSED, ...change };
    expect(collectableImages(state).map(({ id }) => id)).toEqual(isCollectable ? ["sha256:1"] : []);
  });

  it("returns spare images last, oldest first, unless a pod or another name needs them", () => {
    const nameOf = (version: string): string => `shop.trireme.local/web:${version}`;
    const pushedImage = (...versions: string[]): Image => ({
      ...image,
      id: versions[0]!,
      repoTags: versions.map(nameOf),
      repoDigests: [],
    });
    const spare = ["older", "old", "restored", "tagged"].map(nameOf);
    const images = [pushedImage("old"), pushedImage("older"), pushedImage("restored"), pushedImage("tagged", "latest")];
    const found = collectableImages({
      ...UNUSED,
      images: [...images, image],
      pods: [podWith(nameOf("restored"))],
      pushed: [...spare, nameOf("latest")],
      spare,
      recordOf: (id) => (id === image.id ? record : undefined),
    });
    expect(found.map(({ id }) => id)).toEqual([image.id, "older", "old"]);
  });
});

describe("garbage", () => {
  const DAY = 24 * 3600_000;
  const HELD = "shop.trireme.local/app:pulled";
  const nameless = { images: [{ ...image, repoTags: [], repoDigests: [] }] };
  const listed = { pushed: [HELD], idOf: (name: string) => (name === HELD ? image.id : undefined) };

  it.each<[name: string, kind: string | undefined, change: Partial<ImageState>]>([
    ["that was pulled for a revision that is gone", "Garbage", {}],
    ["that was pulled for a manifest", "UnusedImage", { wasListed: () => false }],
    ["that a pod has requested within a day", "UnusedImage", { now: DAY - 1 }],
    ["that was pulled for an older revision", "SpareImage", { ...listed, spare: [HELD] }],
    ["that was also loaded by hand", undefined, { recordOf: () => undefined }],
    ["without a name", "Garbage", nameless],
    ["without a name, seen for the first time", "UnusedImage", { ...nameless, orphanedAt: new Map() }],
    ["without a name for a minute", "UnusedImage", { ...nameless, orphanedAt: new Map([[image.id, DAY - 60_000]]) }],
    ["without a name, of an older revision", "SpareImage", { ...nameless, ...listed, spare: [HELD] }],
    ["without a name, that awaits its deploy", undefined, { ...nameless, ...listed }],
    ["without a name, of a pod by its ID", undefined, { ...nameless, pods: [podWith(image.id)] }],
  ])("an image %s is %s", (_, kind, change) => {
    const state = { ...UNUSED, wasListed: () => true, orphanedAt: new Map([[image.id, 0]]), now: DAY, ...change };
    expect(collectableImages(state)[0]?.kind).toBe(kind);
  });
});
