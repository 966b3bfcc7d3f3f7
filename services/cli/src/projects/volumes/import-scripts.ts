/**
 * Scripts for the busybox of a copy pod. An import only needs {@link UPLOAD}. The others make the copies of `apply` in
 * place, through a staging folder, so that the pods that read them keep running.
 */
import { posix } from "node:path";
import { Readable } from "node:stream";
import { IMPORT_STAGING as STAGING } from "@trireme/contracts";
import { type Entries, type Entry, MAX_HEADER_ID, encode } from "./entries.ts";

/**
 * Extracts the result of {@link stagedArchive} from stdin into the new folder that the agent has mounted. A failure
 * ends the pod, because an exec with unread input does not return before that.
 */
export const UPLOAD = `tar -xf - --numeric-owner || { kill 1; exit 1; }
[ -e complete ]
cd data
for script in ../attributes-*; do . "$script"; done`;

/** Prints `empty`, `data`, or `switching` if an import was interrupted while it replaced the data. */
export const INSPECT = `if [ -e ${STAGING}/switching ]; then echo switching
elif ls -A | grep -qvxF -e lost+found -e ${STAGING}; then echo data
else echo empty; fi`;

/** Removes the staging folder, unless it marks an interrupted switch. */
export const DISCARD = `rm -rf ${STAGING}/new; [ ! -d ${STAGING} ] || [ -e ${STAGING}/switching ] || rmdir ${STAGING}`;

/** tar alone accepts input that ends between two entries. */
const EXTRACT = `if tar -xf - --numeric-owner -C ${STAGING}/new && [ -e ${STAGING}/new/complete ]; then sync -f .
else ${DISCARD}; exit 1; fi`;

/** Extracts the result of {@link stagedArchive} from stdin. */
export const RECEIVE = `rm -rf ${STAGING}/new
mkdir -p -m 700 ${STAGING} ${STAGING}/new
${EXTRACT}`;

/** Like {@link RECEIVE}, for an archive that links to the files which a complete one has left in {@link AHEAD}. */
export const RECEIVE_REST = `rm ${STAGING}/new/complete ${STAGING}/new/attributes-*
${EXTRACT}`;

/** Entries below this path are staged beside the data, and enter the volume only through a hard link. */
export const AHEAD = "../ahead";

/**
 * Makes the volume equal to the staged data. Folders that exist on both sides stay in place, because running pods may
 * have mounted them. The files are hard links, so they take no additional space.
 */
export const SWITCH = `: > ${STAGING}/switching
sync -f .
kind() { if [ -L "$1" ]; then kind=link; elif [ -d "$1" ]; then kind=folder; elif [ -f "$1" ]; then kind=file; else kind=none; fi; }
prune() {
  for path in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    case $path in ./${STAGING} | ./lost+found) continue ;; esac
    kind "$path"; old=$kind
    kind "${STAGING}/new/data/$path"
    if [ $old$kind = folderfolder ]; then prune "$path"
    elif [ $old$kind != filefile ] && { [ -e "$path" ] || [ -L "$path" ]; }; then rm -rf "$path"; fi
  done
}
prune .
cp -alf ${STAGING}/new/data/. .
for script in ${STAGING}/new/attributes-*; do . "$script"; done
sync -f .`;

/** Removes the staging folder, and keeps the time of the root folder. */
export const FINISH = `time=$(stat -c %Y .); rm -rf ${STAGING}; touch -d "@$time" .; sync .`;

const LINES_PER_SCRIPT = 1000;
/** As in a new volume. Applies if the source has no entry for its root. */
const DEFAULT_ROOT = { type: "directory", mode: 0o777, uid: 0, gid: 0 } as const;

/** Returns the archive for {@link RECEIVE}: the data, scripts that set what busybox tar does not, and an end marker. */
export function stagedArchive(entries: Entries): AsyncGenerator<Buffer> {
  const own = { ...DEFAULT_ROOT, mtime: new Date() };
  const file = (path: string, lines: readonly string[]): Entry => {
    const text = Buffer.from(lines.join("\n"));
    return { ...own, type: "file", mode: 0o600, path, size: text.length, content: Readable.from([text]) };
  };
  async function* staged(): Entries {
    const lines: string[] = [];
    let scripts = 0;
    yield { ...own, path: "data" };
    for await (const entry of entries) {
      const { path, type, target = "" } = entry;
      if (path.split("/")[0] === STAGING) continue;
      yield { ...entry, path: posix.join("data", path), target: type === "link" ? posix.join("data", target) : target };
      if (!path.startsWith(`${AHEAD}/`)) lines.push(...attributeCommands(entry));
      if (lines.length >= LINES_PER_SCRIPT) yield file(`attributes-${scripts++}`, lines.splice(0));
    }
    yield file(`attributes-${scripts}`, lines);
    yield file("complete", []);
  }
  return encode(staged());
}

/** busybox tar sets neither the owners of symbolic links, nor large ids, nor the final times of folders. */
function attributeCommands({ path, type, uid, gid, mode, mtime }: Entry): string[] {
  const name = `'./${path.replaceAll("'", String.raw`'\''`)}'`;
  const isLink = type === "symlink";
  const hasLargeId = Math.max(uid, gid) > MAX_HEADER_ID;
  return [
    ...(isLink || hasLargeId ? [`chown -h ${uid}:${gid} ${name}`] : []),
    // A change of the owner clears the set-user-ID bit.
    ...(hasLargeId && !isLink ? [`chmod ${mode.toString(8)} ${name}`] : []),
    ...(isLink || type === "directory" ? [`touch -ch -d @${Math.floor(mtime.getTime() / 1000)} ${name}`] : []),
  ];
}
