/**
 * Reads files of a Docker engine's machine. Docker's API exports only whole images, but it copies the mounts of a
 * container that has never run, also from another machine.
 */
import { runProgram, tryProgramSync } from "@trireme/system";
import { onInterrupt } from "../../shared/interrupt.ts";

/** The folder of the mounts in the container. */
export const MOUNTS_FOLDER = ".trireme-export";
/** How long an interrupted command waits for Docker to remove the container. */
const CLEANUP_MS = 5000;

/**
 * Calls `work` with the source of `docker cp` for a folder that has the engine's `paths` under their keys. `image` is
 * any image of the engine. Throws if a path does not exist, or if the engine forbids the mounts.
 */
export async function withMounts<T>(
  image: string,
  paths: Readonly<Record<string, string>>,
  work: (folder: string) => Promise<T>,
): Promise<T> {
  const mounts = Object.entries(paths).map(
    ([name, path]) => `--mount=type=bind,readonly,source=${path},target=/${MOUNTS_FOLDER}/${name}`,
  );
  const create = ["docker", "create", "--network=none", "--entrypoint=trireme-export", ...mounts, image];
  const container = (await runProgram(create)).trim();
  const remove = ["docker", "rm", "--volumes", container];
  using _cleanup = onInterrupt(() => tryProgramSync(remove, { timeout: CLEANUP_MS }));
  try {
    return await work(`${container}:/${MOUNTS_FOLDER}`);
  } finally {
    await runProgram(remove);
  }
}
