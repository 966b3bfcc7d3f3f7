import { mkdtemp, open, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import type { Readable } from "node:stream";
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
