import { mkdtemp, open, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import type { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pack } from "tar-stream";
import { expect, it, onTestFinished } from "vitest";
import { indexTar } from "./tar-index.ts";

it("continues after a folder whose header has a size", async () => {
  const dir = await mkdtemp(`${tmpdir()}/trireme-tar-`);
  onTestFinished(() => rm(dir, { recursive: true }));
  const archive = pack();
  archive.entry({ name: "a", type: "directory", pax: { size: "1" } });
  archive.entry({ name: "b" }, "content");
  archive.finalize();
  await writeFile(`${dir}/image`, archive as unknown as Readable);
  await using file = await open(`${dir}/image`);
  expect([...(await indexTar(file)).keys()]).toEqual(["b"]);
});

it("rejects a size that is neither octal nor in base 256", async () => {
  const dir = await mkdtemp(`${tmpdir()}/trireme-tar-`);
  onTestFinished(() => rm(dir, { recursive: true }));
  const archive = pack();
  archive.entry({ name: "a", uname: "\u007f" }, "");
  archive.finalize();
  const bytes = await buffer(archive as unknown as Readable);
  // The first bytes of the size and of the user's name. Their sum, and so the checksum, stays the same.
  bytes[124]! += 0x78;
  bytes[265]! -= 0x78;
  await writeFile(`${dir}/image`, bytes);
  await using file = await open(`${dir}/image`);
  await expect(indexTar(file)).rejects.toMatchObject({ cause: { message: "a header has an invalid size" } });
});
