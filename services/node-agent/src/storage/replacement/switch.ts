/** Exchanges the data of a volume that no pod uses. Each step can be repeated after a crash. */
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { type FileHandle, mkdir, open, readFile, rename, statfs, symlink, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { TriremeError, assert } from "@trireme/base";
import { confined } from "@trireme/machine";
import { runProgram, syncDirectory } from "@trireme/system";
import { workspacePath } from "../volumes/claims.ts";
import { type Folder, openFolder } from "../volumes/folders.ts";
import { childOf } from "../volumes/safe-path.ts";
import { OLD, entriesOf, find, flush, scratchIn, sizeOf, workspaceOf } from "./workspace.ts";
import { VolumeFiles } from "./volume-files.ts";

export interface Switch {
  readonly live: Folder | VolumeFiles;
  readonly workspace: string;
  /** The new data. The switch is complete when this path is gone. */
  readonly fresh: string;
}

/** Entries of the workspace for a folder that is rewritten in place: the mark of that, and the copy of its data. */
const IN_PLACE = "in-place";
const COPY = "copy";
/** cp does not clear the sticky or setgid bit of a folder, and new folders inherit the setgid bit. */
const REWRITE = "find /live -xdev -mindepth 1 -delete; chmod a-st /live; cp -aT /other /live; sync -f /live";
const PROJECT_FILE = /^(?:docker-)?compose\.ya?ml$/;

async function using<T>(opening: Promise<FileHandle>, work: (handle: FileHandle) => Promise<T>): Promise<T> {
  const handle = await opening;
  return work(handle).finally(() => handle.close());
}

/** A rename crosses neither mounts nor the subvolumes of Btrfs. */
function mountOf(opening: Promise<FileHandle>): Promise<string> {
  return using(opening, async (handle) => {
    const info = await readFile(`/proc/self/fdinfo/${handle.fd}`, "utf8");
    return `${/mnt_id:.*/.exec(info)?.[0]} ${(await handle.stat()).dev}`;
  });
}

const openParent = ({ path, outer }: Folder): Promise<FileHandle> =>
  openFolder({ path: dirname(path), outer }, { mode: 0o755 });

async function canRename(live: Folder, other: string): Promise<boolean> {
  const parent = await mountOf(openParent(live));
  const own = (await find(live.path)) === undefined ? parent : await mountOf(openFolder(live));
  return own === parent && parent === (await mountOf(open(other)));
}

/** Creates the workspace of a request in `root`, or beside the folder if only that permits a rename. */
export async function createWorkspace(root: string, volume: string, id: string, live: Switch["live"]): Promise<string> {
  const path = workspacePath(root, volume, id);
  await mkdir(root, { recursive: true });
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  if (live instanceof VolumeFiles) return mkdir(path, { recursive: true, mode: 0o700 }).then(() => path);
  const parent = dirname(live.path);
  const isBeside = live.outer === undefined && !(await canRename(live, root)) && (await canRename(live, parent));
  if (isBeside && (await find(path)) === undefined) {
    await symlink(join(parent, `.tri-${basename(live.path)}_${id}`), path);
    await flush(root);
  }
  const workspace = await workspaceOf(root, volume, id);
  // Beside a folder, its user's tools must be able to list it. The data keeps its own modes.
  await mkdir(workspace, { recursive: true, mode: isBeside ? 0o755 : 0o700 });
  // An undo fills no folder, so nothing else makes its workspace durable before the switch depends on it.
  for (const dir of [dirname(workspace), dirname(dirname(path)), root]) await syncDirectory(dir);
  return workspace;
}

/** Whether the folder has to stay: it is a mount point, part of another volume, or the working directory of its user. */
async function staysInPlace({ live, workspace }: Switch): Promise<boolean> {
  if (live instanceof VolumeFiles) return true;
  const found = await find(live.path);
  const isProject = found?.isDirectory() && (await entriesOf(live.path)).some((name) => PROJECT_FILE.test(name));
  return isProject || (found !== undefined && live.outer !== undefined) || !(await canRename(live, workspace));
}

/** Throws if the switch could not finish. Returns the bytes that it will add to the workspace. */
export async function checkSwitch(one: Switch, mayBeFile: boolean): Promise<number> {
  const next = await find(one.fresh);
  if (next === undefined) throw new TriremeError("NotFound", "the new data is no longer on the node");
  if (one.live instanceof VolumeFiles) {
    if (!next.isDirectory()) throw new TriremeError("Invalid", "the new data is not a folder");
    const { free, used } = await one.live.measure();
    if ((await sizeOf(one.fresh)) > used + free)
      throw new TriremeError("Invalid", "the volume has no room for the new data");
    return used;
  }
  const present = await find(one.live.path);
  const fits = next.isFile()
    ? mayBeFile && (present?.isFile() ?? true)
    : next.isDirectory() && (present?.isDirectory() ?? true);
  if (!fits) throw new TriremeError("Invalid", `${one.live.path} and the new data are not both folders or both files`);
  if (!(await staysInPlace(one))) return 0;
  const { bavail, bsize } = await statfs(one.live.path);
  const before = await sizeOf(one.live.path);
  const after = await sizeOf(one.fresh);
  if (after > before + bavail * bsize)
    throw new TriremeError("Invalid", `${one.live.path} has no room for the new data`);
  return before;
}

/** Copies the data of a folder that stays in place. Its pods must have stopped. */
export async function prepareSwitch(one: Switch): Promise<void> {
  const { live, workspace } = one;
  if ((await find(join(workspace, COPY))) !== undefined || !(await staysInPlace(one))) return;
  if (live instanceof VolumeFiles) await live.checkWritable();
  const scratch = await scratchIn(workspace);
  await inFolder(live, scratch, workspace, "chmod a-st /other; cp -aT /live /other/data");
  await writeFile(join(workspace, IN_PLACE), "");
  await flush(workspace);
  await rename(join(scratch, "data"), join(workspace, COPY));
  await flush(workspace);
}

/** Runs a script that sees only two paths. The lock excludes a script that a killed agent has left running. */
function inFolder(live: Switch["live"], other: string, lock: string, script: string): Promise<string> {
  if (live instanceof VolumeFiles) return live.run(script, other);
  return using(openFolder(live), ({ fd }) => {
    const mounts = [
      { source: live.path, target: "/live", isWritable: true, descriptor: fd },
      { source: other, target: "/other", isWritable: true },
    ];
    const programs = ["chmod", "cp", "find", "sync"];
    const command = confined("sh", ["-ec", `PATH=/bin; ${script}`], { mounts, programs });
    return runProgram(["flock", lock, ...command.flat()], { name: "sh" });
  });
}

/** Which paths of a switch exist. */
type SwitchState = Readonly<Record<"live" | "fresh" | "old" | "inPlace", boolean>>;

/** Returns the next step of a switch. Only `keep` writes the kept folder, and never twice. Pure. */
function nextStep({ live, fresh, old, inPlace }: SwitchState): "keep" | "install" | "done" | "lost" {
  if (!fresh) return live ? "done" : "lost";
  return !old && (live || inPlace) ? "keep" : "install";
}

/** Runs one step, and returns whether the switch is complete. A switch by renames needs no free space. */
export async function stepSwitch({ live, workspace, fresh }: Switch): Promise<boolean> {
  const has = async (path: string): Promise<boolean> => (await find(path)) !== undefined;
  const old = join(workspace, OLD);
  const inPlace = await has(join(workspace, IN_PLACE));
  const isLive = live instanceof VolumeFiles ? inPlace : await has(live.path);
  const step = nextStep({ live: isLive, fresh: await has(fresh), old: await has(old), inPlace });
  if (step === "lost" || !(await has(workspace)))
    throw new TriremeError("NotFound", "the new data is no longer on the node");
  if (step !== "done" && !inPlace && !(live instanceof VolumeFiles)) {
    await using(openParent(live), async (parent) => {
      const path = childOf(parent, basename(live.path));
      await (step === "keep" ? rename(path, old) : rename(fresh, path));
      await syncDirectory(childOf(parent, "."));
    });
  } else if (step === "keep") await rename(join(workspace, COPY), old);
  else if (step === "install") {
    assert(await has(old), "a folder is rewritten only once its data is kept");
    await inFolder(live, fresh, workspace, REWRITE);
    await rename(fresh, `${fresh}.used`);
  }
  await syncDirectory(workspace);
  return step === "done";
}
