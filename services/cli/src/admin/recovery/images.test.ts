import { hash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Repository } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { expiredImages, saveImages } from "./images.ts";

const digestOf = (text: string): string => `sha256:${hash("sha256", text)}`;

/** Saves one image whose manifest lists one layer with each of `sizes`. Returns how often that layer was read. */
async function save(sizes: readonly number[]): Promise<{ reads: number; problems: string[] }> {
  const layers = sizes.map((size) => ({ digest: digestOf("layer"), size }));
  const manifest = JSON.stringify({ config: { digest: digestOf("{}"), size: 2 }, layers });
  const node = { metadata: { name: "one" }, status: { conditions: [{ type: "Ready", status: "True" }] } };
  let reads = 0;
  const client = {
    resource: ({ resource }: { resource: string }) => ({
      get: async () => ({}),
      list: async () => ({
        items: [resource === "nodes" ? node : { spec: { image: "web", digest: digestOf(manifest) } }],
      }),
    }),
    async *stream(path: string) {
      const blob = [manifest, "{}", "layer"].find((one) => path.endsWith(digestOf(one)))!;
      if (blob === "layer") reads++;
      yield Buffer.from(blob);
    },
  } as unknown as Parameters<typeof saveImages>[0];
  const repository = { list: async () => [], save: async () => "" } as unknown as Repository;
  const folder = mkdtempSync(join(tmpdir(), "trireme-images-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const problems = await saveImages(client, repository, folder, 1, Infinity);
  return { reads, problems: problems.map(({ message }) => message) };
}

it("reads a layer once, however often a manifest lists it", async () => {
  expect(await save([5, 5, 5])).toEqual({ reads: 1, problems: [] });
});

it("does not fill the disk of a server with an image", async () => {
  expect(await save([2 ** 52])).toEqual({ reads: 0, problems: [expect.stringContaining("free space")] });
});

it("removes only old images that are no longer listed", () => {
  const now = 3 * 86_400_000;
  const saved = Object.entries({ listed: 0, old: 0, recent: now }).map(([id, at]) => ({
    id,
    fullId: id,
    at,
    tags: [id],
  }));
  expect(expiredImages(saved, ["listed"], 2, now)).toEqual(["old"]);
  expect(expiredImages(saved, [], -1, now)).toEqual([]);
});
