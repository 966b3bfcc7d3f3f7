/** The files that Docker's containers have written outside of their mounts. A move leaves them behind. */
import { posix } from "node:path";
import { errorFrom } from "@trireme/base";
import { type DockerContainer, docker } from "../volumes/docker.ts";

/** The files that programs create again, and the init program that Docker mounts. */
const TEMPORARY = /^\/(?:dev|run|tmp|var\/(?:cache|run|tmp))(?:\/|$)|\/__pycache__(?:\/|$)|\.pid$|\/docker-init$/;
/** A warning names this many paths of a container. A folder stands for more paths than these. */
const MAX_PATHS = 5;

const ADVICE =
  "on the cluster, files outside of volumes are also lost at each restart of a container. To keep them, " +
  "fetch them with `docker cp`, mount them in the compose file, and run `docker compose up -d` before the move";

/** Returns a warning for each container that has such files, or whose files cannot be listed, and one advice. */
export async function fileWarnings(containers: readonly DockerContainer[]): Promise<string[]> {
  const warnings: string[] = [];
  for (const { mounts, name } of containers) {
    try {
      const paths = writtenPaths(await docker(["diff", name]), mounts);
      const rest = paths.length > MAX_PATHS ? ` and ${paths.length - MAX_PATHS} more (\`docker diff ${name}\`)` : "";
      const shown = paths.slice(0, MAX_PATHS).join(", ") + rest;
      if (paths.length > 0) warnings.push(`warning: ${name} has files outside of volumes, which do not move: ${shown}`);
    } catch (thrown) {
      warnings.push(
        `warning: ${name} may have files outside of volumes, which do not move: ${errorFrom(thrown).message}`,
      );
    }
  }
  return warnings.length > 0 ? [...warnings, ADVICE] : [];
}

/** Returns the added and changed paths in the output of `docker diff`, those with the most files first. Pure. */
export function writtenPaths(diff: string, mounts: readonly { readonly target: string }[]): string[] {
  const changes = new Map(diff.split("\n").flatMap((line) => (line === "" ? [] : [[line.slice(2), line[0]] as const])));
  // Docker also lists the folders around each change, and each mount point that the image lacks.
  const parents = new Set([...changes.keys()].map((path) => posix.dirname(path)));
  const isMounted = (path: string): boolean => mounts.some(({ target }) => `${path}/`.startsWith(`${target}/`));
  const files = [...changes.keys()].filter(
    (path) => changes.get(path) !== "D" && !parents.has(path) && !isMounted(path) && !TEMPORARY.test(path),
  );
  const outermostAdded = (path: string): string => {
    const parent = posix.dirname(path);
    return parent !== path && changes.get(parent) === "A" ? outermostAdded(parent) : path;
  };
  const siblings = Map.groupBy(new Set(files.map(outermostAdded)), (path) => posix.dirname(path));
  const shownAs = (file: string): string => {
    const path = outermostAdded(file);
    const parent = posix.dirname(path);
    return parent !== "/" && siblings.get(parent)!.length > MAX_PATHS ? parent : path;
  };
  return [...Map.groupBy(files, shownAs)].toSorted(([, a], [, b]) => b.length - a.length).map(([path]) => path);
}
