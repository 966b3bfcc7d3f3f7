import { existsSync, globSync, readdirSync, realpathSync, rmSync, rmdirSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { mountsBelow } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { ARCHIVE_PREFIX, PACKAGE_ROOT } from "../../shared/host/release.ts";

/** Deletes a data directory. If it is a mount point, it is only emptied. Throws if it contains one. */
export async function deleteData(dir: string): Promise<void> {
  if (!existsSync(dir)) return;
  const [mount] = mountsBelow(dir);
  if (mount !== undefined) {
    throw cliError("usage", `${mount} is a mount point, so the data in ${dir} was not deleted`, {
      fix: `run \`umount ${mount}\`, and this command again`,
    });
  }
  // Use rm, because Node.js fails to delete very deep directory trees, which containers can create.
  await runProgram(["rm", "-rf", "--one-file-system", ...readdirSync(dir).map((name) => `${dir}/${name}`)]);
  try {
    rmdirSync(dir);
  } catch (thrown) {
    // ENOTDIR: the user has linked it to another disk.
    if (!["EBUSY", "ENOTDIR"].includes((thrown as NodeJS.ErrnoException).code ?? "")) throw thrown;
  }
}

/** Removes the release that this program belongs to. Returns false for a checkout or an unpacked archive, which stay. */
export async function removeRelease(): Promise<boolean> {
  const root = repoRoot();
  if (root === PACKAGE_ROOT) await runProgram(["dpkg", "--purge", "trireme"]);
  else if (root === `${ARCHIVE_PREFIX}/lib/trireme`) {
    const shared = globSync("share/**", { cwd: root }).filter((path) => statSync(`${root}/${path}`).isFile());
    for (const path of ["bin/tri", ...shared]) removeLink(`${ARCHIVE_PREFIX}/${path}`, root);
    rmSync(root, { recursive: true });
  } else return false;
  return true;
}

/** Removes a link into `root`, and the folders below `share` that are empty without it. */
function removeLink(path: string, root: string): void {
  if (!existsSync(path) || !realpathSync(path).startsWith(`${root}/`)) return;
  rmSync(path);
  const share = `${ARCHIVE_PREFIX}/share/`;
  for (let dir = dirname(path); dir.startsWith(share) && dir !== `${share}man`; dir = dirname(dir)) {
    if (readdirSync(dir).length === 0) rmdirSync(dir);
  }
}
