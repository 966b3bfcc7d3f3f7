import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { ImageInspector, type ImageInspectorOptions } from "./image-inspector.ts";

const [INDEX, ARM, AMD, ID] = ["1", "2", "3", "4"].map((digit) => `sha256:${digit.repeat(64)}`) as [
  string,
  string,
  string,
  string,
];
const BLOBS = {
  [INDEX]: {
    manifests: [
      { digest: ARM, platform: { os: "linux", architecture: "arm64" } },
      { digest: AMD, platform: { os: "linux", architecture: "amd64" } },
      { digest: ID, platform: { os: "unknown", architecture: "unknown" } },
    ],
  },
  [AMD]: { config: { digest: ID } },
  [ID]: { architecture: "amd64" },
};

it("reports a slow pull, then returns the index, and the manifest and configuration for this node", async () => {
  const clock = new ManualClock();
  const pull = Promise.withResolvers<string>();
  const pulls: string[] = [];
  const inspector = new ImageInspector({
    cri: {
      imageStatus: async () => ({ repoDigests: [`docker.io/library/db@${INDEX}`] }),
      listDownloads: async () => [{ offset: 1n << 20n, total: 2n << 20n }],
    },
    store: {
      manifestOf: async () => ({ digest: INDEX }),
      info: async (digest: string) => BLOBS[digest],
      read: (digest: string) => [Buffer.from(JSON.stringify(BLOBS[digest]))],
    },
    resolve: (_: string, image: string) => {
      pulls.push(image);
      return pull.promise;
    },
    clock,
  } as unknown as ImageInspectorOptions);
  const inspect = (tag: number) => inspector.inspect("shop", { image: `db:${tag}`, policy: "Always", secrets: [] });

  const first = [1, 1, 2, 3, 4, 5].map(inspect);
  clock.advance(5000);
  expect(await first[0]).toEqual({ status: "pending", message: expect.stringContaining("1.0 of 2.0 MiB") });
  expect(await first[5]).toEqual({ status: "pending", message: "waiting for other pulls" });
  const second = inspect(1);
  pull.resolve(ID);
  const blobs = [INDEX, AMD, ID].map((digest) => btoa(JSON.stringify(BLOBS[digest])));
  expect(await second).toEqual({ status: "found", blobs, isPulled: true });
  expect(pulls).toEqual(["db:1", "db:2", "db:3", "db:4"]);
});

it("returns a failure that occurred between two requests once, without pulling again", async () => {
  const clock = new ManualClock();
  const pulls: PromiseWithResolvers<object>[] = [];
  const inspector = new ImageInspector({
    cri: { listDownloads: async () => [] },
    resolve: () => {
      pulls.push(Promise.withResolvers());
      return pulls.at(-1)!.promise;
    },
    clock,
  } as unknown as ImageInspectorOptions);
  const inspect = () => inspector.inspect("shop", { image: "db:1", policy: "Always", secrets: [] });

  const first = inspect();
  clock.advance(5000);
  expect(await first).toHaveProperty("status", "pending");
  pulls[0]!.resolve({ reason: "ErrImagePull", message: "no such host" });
  await new Promise(setImmediate);
  const second = inspect();
  expect(pulls).toHaveLength(1);
  expect(await second).toEqual({ status: "missing", message: "no such host" });
  void inspect();
  expect(pulls).toHaveLength(2);
});
