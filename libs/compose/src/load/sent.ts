/** A project that has no folder, because a client has sent its files. Nothing else is read for it. */
import { ComposeError } from "../error.ts";
import { type Files, baseName, isWithin, parentOf, resolvePath } from "../files.ts";
import { isReservedName } from "../names.ts";
import { parseEnvFile } from "./env-file.ts";
import { type LoadOptions, loadProject, projectNameOf } from "./load.ts";
import type { StoredSecret } from "./stored-secrets.ts";

export interface Sent {
  /** The text of the compose file. */
  readonly file: string;
  /** They take the place of the environment. */
  readonly variables?: Readonly<Record<string, string>>;
  /** By their paths within the project's folder. */
  readonly files?: Readonly<Record<string, Uint8Array>>;
  readonly profiles?: readonly string[];
}

/** The folder of the files. Not a valid project name, so that a file without `name` has none. */
export const SENT_FOLDER = "/__";
const MAIN = `${SENT_FOLDER}/compose.yaml`;

const MAX_FILES = 1000;
const MAX_PATH_LENGTH = 1024;

/** Returns the options that load the project, and the paths of the files that nothing has read through them yet. */
function sentOptions({ file, variables = {}, files = {}, profiles = [] }: Sent) {
  const contents = contentsOf(files).set(MAIN, new TextEncoder().encode(file));
  const unread = new Set(contents.keys());
  const folders = new Map<string, Set<string>>();
  for (let path of contents.keys()) {
    for (; path !== SENT_FOLDER; path = parentOf(path))
      folders.set(parentOf(path), (folders.get(parentOf(path)) ?? new Set<string>()).add(baseName(path)));
  }
  const port: Files = {
    read: (path) => {
      unread.delete(path);
      return contents.get(path)!;
    },
    list: (path) => [...(folders.get(path) ?? [])],
    stat(path) {
      const content = contents.get(path);
      if (content === undefined)
        return folders.has(path) ? { type: "folder", bytes: 0, mode: 0o755, uid: 0, gid: 0 } : undefined;
      const isScript = String.fromCodePoint(...content.subarray(0, 2)) === "#!";
      return { type: "file", bytes: content.length, mode: isScript ? 0o755 : 0o644, uid: 0, gid: 0 };
    },
  };
  const environment = new Map(Object.entries(variables));
  const options: LoadOptions = {
    paths: [MAIN],
    files: port,
    environment,
    profiles: profiles.length > 0 ? profiles : undefined,
  };
  return { options, unreadFiles: (): string[] => [...unread].toSorted() };
}

function contentsOf(files: Readonly<Record<string, Uint8Array>>): Map<string, Uint8Array> {
  const entries = Object.entries(files);
  if (entries.length > MAX_FILES)
    throw new ComposeError(
      "value",
      undefined,
      `files: more than ${MAX_FILES}`,
      "send only those that the project uses",
    );
  return new Map(
    entries.map(([name, content]) => {
      const path = resolvePath(SENT_FOLDER, name);
      if (!name.startsWith("/") && isWithin(parentOf(path), SENT_FOLDER) && name.length <= MAX_PATH_LENGTH)
        return [path, content];
      const message = `files: invalid path ${JSON.stringify(name.slice(0, MAX_PATH_LENGTH))}`;
      throw new ComposeError("value", undefined, message, "use a relative path within the folder of the compose file");
    }),
  );
}

/** Returns the project name that the file or its variables set. */
export function sentName(sent: Sent): string | undefined {
  try {
    return projectNameOf(sentOptions(sent).options);
  } catch {
    // Loading reports the mistakes in the file.
    return undefined;
  }
}

/** Loads the files as the project `name`. Throws a ComposeError. */
export function loadSent(sent: Sent, name: string, secrets: readonly StoredSecret[]) {
  const { options, unreadFiles } = sentOptions(sent);
  // A declared name is not overridden, since its spelling, as in `my_shop`, is part of some host names.
  const project = loadProject({ ...options, name: sentName(sent) === name ? undefined : name, secrets });
  if (!isReservedName(project.name)) return { project, unreadFiles };
  throw new ComposeError(
    "value",
    undefined,
    `${project.name} is a namespace of the cluster itself`,
    "choose another project name",
  );
}

/** Returns the variables, and those of the file `.env` if it is valid. */
export function sentVariables({ variables = {}, files = {} }: Sent): [name: string, value: string][] {
  const given = new Map(Object.entries(variables));
  const [, content] = Object.entries(files).find(([name]) => resolvePath("/", name) === "/.env") ?? [];
  try {
    const context = { lookup: (name: string) => given.get(name), unset: new Map() };
    return [...given, ...parseEnvFile(".env", new TextDecoder().decode(content), context)];
  } catch {
    // Loading reports the mistake, and quotes no value.
    return [...given];
  }
}
