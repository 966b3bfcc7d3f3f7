import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import type { Progress } from "../../shared/progress.ts";
import { confinedFiles } from "../../shared/project-files.ts";
import { compareWithCopy } from "./local-changes.ts";

it("warns once of files that appear in a folder that was never copied, and then notices an edit", async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "trireme-changes-"));
  const notes: string[] = [];
  const options = { isApply: true, progress: { note: (line: string) => notes.push(line) } as unknown as Progress };
  const copy = { claim: { name: "src", namespace: "shop" }, folder: folder.path, files: confinedFiles([]) };
  writeFileSync(join(folder.path, "index.html"), "first");
  const copied = await compareWithCopy({ ...copy, copied: undefined }, options);
  await compareWithCopy({ ...copy, copied }, options);
  expect(notes).toEqual([expect.stringMatching(/^warning: volume src keeps its own data.* tri volume import src /)]);
  writeFileSync(join(folder.path, "index.html"), "second");
  await expect(compareWithCopy({ ...copy, copied }, options)).rejects.toThrow("has changed since it was copied");
});
