import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { basename, join, relative, resolve } from "node:path";
import { tryProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { type ImageArchive, loadImages, readArchive } from "../../shared/host/images.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { installedRelease } from "../../shared/host/release.ts";
import type { Progress } from "../../shared/progress.ts";
import type { ClusterPlan } from "./cluster-plan.ts";

/** Returns the folders that contain an `images.ts` with recipes. A project may have an unrelated file of that name. */
export function imageFolders(paths: readonly string[]): string[] {
  const hasRecipes = (file: string): boolean =>
    existsSync(file) && /\bImageRecipe\b|\blayers:/.test(readFileSync(file, "utf8"));
  return paths.filter((path) => hasRecipes(join(path, "images.ts")));
}

/** Returns the folders whose `images.ts` may run. It is a program, so the caller must permit it. */
export function permittedFolders(
  folders: readonly string[],
  { build = true, runImagesTs = false }: { readonly build?: boolean; readonly runImagesTs?: boolean },
  progress: Progress,
): readonly string[] {
  if (runImagesTs) return folders;
  for (const folder of build ? folders : []) {
    progress.note(`${join(folder, "images.ts")} is a program and is not run; if you trust it, add --run-images-ts`);
  }
  return [];
}

/** Builds the images defined in each folder, reusing cached images that have not changed. */
export async function buildImages(folders: readonly string[], progress: Progress): Promise<ImageArchive[]> {
  const archives: ImageArchive[] = [];
  // One at a time: builds are limited by network and CPU.
  for (const folder of folders) {
    archives.push(await progress.step(`images of ${folder}`, () => buildFolder(folder)));
  }
  return archives;
}

/** Loads each archive onto every node that is missing any of its images. */
export async function loadEverywhere(
  plan: ClusterPlan,
  archives: readonly ImageArchive[],
  progress: Progress,
): Promise<void> {
  if (archives.length === 0) return;
  await Promise.all(
    plan.nodes.map((node) =>
      progress.step(`${node.name}: images`, async () => {
        for (const archive of archives) await loadImages(node, archive);
      }),
    ),
  );
}

/** Returns the command that builds a folder's images. A lock serializes builds of the same folder. */
export function builderOf(folder: string): readonly string[] {
  if (installedRelease() !== undefined) {
    throw cliError("usage", `only a checkout of Trireme builds the images of ${folder}/images.ts`, {
      fix: "run this command in a checkout, or push the images with `tri image push NAME` and omit --run-images-ts",
    });
  }
  const cache = cacheOf(folder);
  mkdirSync(cache, { recursive: true });
  const builder = join(repoRoot(), "deploy/images/build-folder.ts");
  return ["flock", join(cache, "lock"), process.execPath, builder, folder, cache];
}

async function buildFolder(folder: string): Promise<ImageArchive> {
  const { code } = await tryProgram(builderOf(folder), { stdio: ["ignore", "ignore", "inherit"] });
  if (code !== 0) throw cliError("program-failed", `failed to build the images of ${folder}`, { fix: "see above" });
  return readArchive(cacheOf(folder));
}

/** Returns the image cache directory for a folder. */
function cacheOf(folder: string): string {
  const path = relative(repoRoot(), resolve(folder));
  const hash = createHash("sha256").update(path).digest("hex").slice(0, 8);
  return join(repoRoot(), ".tools/images", `${basename(path)}-${hash}`);
}
