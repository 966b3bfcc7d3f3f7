import { expect, test } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { permittedFolders } from "./folder-images.ts";

test.each([
  [{}, [], "  shop/images.ts is a program and is not run; if you trust it, add --run-images-ts\n"],
  [{ build: true }, [], "  shop/images.ts is a program and is not run; if you trust it, add --run-images-ts\n"],
  [{ build: false }, [], ""],
  [{ runImagesTs: true }, ["shop"], ""],
])("an images.ts runs only on request: %j", (options, folders, note) => {
  let printed = "";
  const progress = createProgress((line) => {
    printed += line;
  });
  expect([permittedFolders(["shop"], options, progress), printed]).toEqual([folders, note]);
});
