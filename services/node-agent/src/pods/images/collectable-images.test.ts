import type { Pod } from "@trireme/api";
import type { Container, Image } from "@trireme/cri";
import { describe, expect, it } from "vitest";
import { bytesToFree, collectableImages } from "./collectable-images.ts";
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

describe("collectableImages", () => {
  it.each<[name: string, isCollectable: boolean, change: Partial<Parameters<typeof collectableImages>[0]>]>([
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
    const state = {
      images: [image],
      containers: [],
      pods: [],
      pushed: [],
      spare: [],
      recordOf: () => record,
      now: 600_000,
      ...change,
    };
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
      images: [...images, image],
      containers: [],
      pods: [podWith(nameOf("restored"))],
      pushed: [...spare, nameOf("latest")],
      spare,
      recordOf: (id) => (id === image.id ? record : undefined),
      now: 600_000,
    });
    expect(found.map(({ id }) => id)).toEqual([image.id, "older", "old"]);
  });
});

describe("bytesToFree", () => {
  it.each([
    [84, "high", 0],
    [85, "high", 5],
    [99, "high", 19],
    [84, "low", 4],
    [79, "low", 0],
  ] as const)("at %i %% of 100 bytes and the %s threshold: %i", (used, threshold, expected) => {
    expect(bytesToFree({ total: 100, free: 100 - used }, threshold)).toBe(expected);
  });

  it("ignores an unknown disk", () => expect(bytesToFree({ total: 0, free: 0 })).toBe(0));
});
