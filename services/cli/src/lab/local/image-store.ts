import { once } from "node:events";
// oxlint-disable-next-line no-restricted-imports -- renames a folder
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { containerdConfig, findRuntime } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { runProgram, startProgram, syncDirectory } from "@trireme/system";
import { builtinImages, loadImages } from "../../shared/host/images.ts";
import type { Progress } from "../../shared/progress.ts";
import type { HostPlan } from "./cluster-plan.ts";

/** containerd's root directory, relative to a host's directory. */
const ROOT = "containerd/root";

/**
 * Gives each new node a copy of a containerd root that holds the built-in images, and returns these nodes. A copy takes
 * far less CPU time than an import. Returns no nodes if the original cannot be created, e.g. in a read-only checkout.
 */
export async function copyImageStore(nodes: readonly HostPlan[], progress: Progress): Promise<HostPlan[]> {
  const added = nodes.filter(({ dir }) => !existsSync(`${dir}/containerd`));
  if (added.length === 0) return [];
  // A new build of the images deletes this directory. Its format depends on the version of containerd.
  const original = `${dirname(builtinImages().archive)}/containerd-${findRuntime().version.join(".")}`;
  try {
    if (!existsSync(original)) await progress.step("image store", () => createImageStore(added[0]!, original));
  } catch (thrown) {
    progress.note(`failed to create the image store, so each node imports its images: ${errorFrom(thrown).message}`);
    return [];
  }
  for (const { dir } of added) mkdirPrivate(dir);
  await Promise.all(added.map(({ dir }) => copyAtomically(original, `${dir}/${ROOT}`)));
  return added;
}

/** Imports the images into a temporary containerd, and saves its root directory as `path`. */
async function createImageStore(node: HostPlan, path: string): Promise<void> {
  const host = { ...node, dir: mkdtempSync(`${tmpdir()}/trireme-images-`) };
  const config = `${host.dir}/config.toml`;
  try {
    writeFileSync(config, containerdConfig(host, findRuntime()));
    const containerd = startProgram(["containerd", "-c", config], { endsWithParent: true, stdio: "ignore" });
    const exited = once(containerd, "close");
    const crashed = exited.then(([code]) => {
      throw new TriremeError("InternalError", `containerd exited with code ${code}`, { reason: "ProgramFailed" });
    });
    try {
      await Promise.race([loadImages(host, builtinImages()), crashed]);
    } finally {
      containerd.kill();
      await exited;
    }
    await copyAtomically(`${host.dir}/${ROOT}`, path);
  } finally {
    rmSync(host.dir, { recursive: true, force: true });
  }
}

/** Copies a directory, so that `to` is complete or missing. Keeps `to` if another process has created it meanwhile. */
async function copyAtomically(from: string, to: string): Promise<void> {
  const temporary = `${to}.${process.pid}`;
  mkdirSync(dirname(to), { recursive: true });
  try {
    await runProgram(["cp", "--archive", "--no-target-directory", from, temporary]);
    await runProgram(["find", temporary, "!", "-type", "l", "-exec", "sync", "{}", "+"]);
    if (!existsSync(to)) renameSync(temporary, to);
    await syncDirectory(dirname(to));
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}
