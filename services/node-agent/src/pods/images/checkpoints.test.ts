import { expect, it } from "vitest";
import { rejectCheckpoint } from "./checkpoints.ts";
import { MAX_JSON_BYTES } from "./manifest.ts";

type Arguments = Parameters<typeof rejectCheckpoint>;

const CHECKPOINT = '{"annotations":{"org.criu.checkpoint.container.name":"c"}}';

/** One image, with the manifest of each name. As in containerd, CRI lists a removed name for a little longer. */
function runtimeWith(manifests: Record<string, string>) {
  const stored = new Map(Object.entries(manifests));
  let listed = [...stored.keys()];
  const cri = { imageStatus: async () => ({ repoTags: listed.filter((name) => name !== "id") }) };
  const store = {
    manifestOf: async (name: string) => (stored.has(name) ? { digest: name } : undefined),
    async *read(digest: string) {
      yield Buffer.from(manifests[digest]!);
    },
    async untag(name: string) {
      stored.delete(name);
      setImmediate(() => (listed = [...stored.keys()]));
    },
  };
  const check = () => rejectCheckpoint(cri as unknown as Arguments[0], store as unknown as Arguments[1], "id");
  return { check, stored, listed: () => listed };
}

it.each([
  ["a checkpoint", CHECKPOINT],
  ["a manifest that is too large to check", "{".padEnd(MAX_JSON_BYTES + 1)],
])("starts an image whose configuration is also that of %s", async (_, manifest) => {
  const runtime = runtimeWith({ hostile: manifest, public: "{}", id: manifest });
  await runtime.check();
  expect([runtime.listed(), [...runtime.stored.keys()]]).toEqual([["public"], ["public"]]);
});

it("refuses an image that is only a checkpoint", async () => {
  const runtime = runtimeWith({ hostile: CHECKPOINT, id: CHECKPOINT });
  await expect(runtime.check()).rejects.toThrow("is a checkpoint");
  expect(runtime.stored.size).toBe(0);
});
