/** Guesses from names whether a bind mount holds configuration, which the user edits, or data, which a service writes. */
import { type FileInfo, type Files, baseName, resolvePath } from "../../files.ts";
import { checksum } from "../../names.ts";
import { MAX_BYTES, type StoredFile } from "../stored-files.ts";

const CONFIGURATION_FILE =
  /\.(?:co?nf|config|cfg|ini|ya?ml|toml|xml|hcl|vcl|properties|env|template|tmpl|rules|sh|lua|sql|py|rb|php|[cm]?js|html?|css)$|[a-z]file$|(?:conf|setting)[^/]*\.json$|(?:^|\/)sites-\w+\/[^/]+$/i;
const STATE_FILE =
  /\.(?:db|sqlite3?|log|pid|lock|dat|rdb|aof)(?:-wal|-shm)?$|acme|letsencrypt|(?:^|[/_.-])(?:data|state|store|cache|history)\.\w+$/i;
/** Folders that servers read and rarely write. */
const CONFIGURATION_FOLDER = /\/etc\/|\.d$|\/conf$|^\/usr\/(?:share|local\/apache2)\//;
/** Folders in which applications keep their settings beside their data. */
const MIXED_FOLDER = /\/(?:config|configs|configuration|settings)$/;

/** Bounds the time that a conversion spends in a large folder. */
const MAX_VISITED = 2000;
const MAX_HASHED_BYTES = 4 * MAX_BYTES;

export const isState = (path: string): boolean => STATE_FILE.test(path);

export const isConfigurationFile = (path: string): boolean => CONFIGURATION_FILE.test(path) && !isState(path);

export const mayHoldConfiguration = (target: string): boolean =>
  (CONFIGURATION_FOLDER.test(target) || MIXED_FOLDER.test(target)) && !isState(target);

/** Returns whether a writable mount with this content holds only configuration. */
export function isConfiguration(target: string, content: readonly StoredFile[], isFile: boolean): boolean {
  const paths = content.map(({ path }) => path);
  if (isState(target) || paths.some(isState)) return false;
  if (!isFile) {
    const matches = paths.filter((path) => isConfigurationFile(`${target}/${path}`)).length;
    // Many images keep their database in /config.
    const isPure = MIXED_FOLDER.test(target) && target !== "/config" && matches === paths.length;
    return matches > 0 && (isPure || CONFIGURATION_FOLDER.test(target));
  }
  return content[0]!.content.length > 0 && ([target, ...paths].some(isConfigurationFile) || target.includes("/etc/"));
}

/** Returns a checksum of the selected files at or below a path, or undefined if there are none. */
export function checksumOfFiles(
  files: Files,
  root: string,
  isSelected: (path: string, info: FileInfo) => boolean,
): string | undefined {
  const parts: string[] = [];
  const paths = [""];
  let bytes = 0;
  for (const path of paths) {
    const absolute = resolvePath(root, path);
    const info = files.stat(absolute);
    if (info?.refusal) continue;
    if (info?.type === "folder" && paths.length < MAX_VISITED) {
      const names = files.list(absolute).filter((name) => name !== ".git");
      paths.push(
        ...names
          .toSorted()
          .slice(0, MAX_VISITED)
          .map((name) => (path === "" ? name : `${path}/${name}`)),
      );
    } else if (info?.type === "file" && isSelected(path || baseName(root), info)) {
      const isRead = info.bytes <= MAX_BYTES && (bytes += info.bytes) <= MAX_HASHED_BYTES;
      parts.push(checksum([path, info.bytes, isRead && new TextDecoder().decode(files.read(absolute))]));
    }
  }
  return parts.length === 0 ? undefined : checksum(parts);
}
