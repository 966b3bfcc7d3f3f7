import { mkdirSync, rmSync } from "node:fs";
import { writeImages } from "./archive.ts";
import { builtinImages } from "./builtin.ts";
import { findBusybox } from "./busybox.ts";

/** `node build.ts DIR` writes the images that every node needs to `DIR`; see {@link writeImages}. */
const dir = process.argv[2];
if (dir === undefined) throw new Error("usage: node build.ts DIR");
rmSync(dir, { recursive: true, force: true });
mkdirSync(dir, { recursive: true });
await writeImages(dir, await builtinImages(process.arch, findBusybox()), process.arch);
