export interface FileInfo {
  readonly type: "file" | "folder" | "other";
  readonly bytes: number;
  /** The permission bits. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  /** Set if a symbolic link in the path leads out of its folder. Reading the path throws this error. */
  readonly refusal?: Error | undefined;
}

/** Read access to the files of a project. Paths are absolute. `read` refuses a link that leaves its folder. */
export interface Files {
  /** The folders that the cluster's pods mount, also those of other projects. */
  readonly mounted?: readonly string[] | undefined;
  /** Returns undefined if the path does not exist. */
  stat(path: string): FileInfo | undefined;
  read(path: string): Uint8Array;
  /** Returns the names in a folder, in any order. */
  list(path: string): readonly string[];
  /** Resolves the symbolic links in a path, which need not exist, except those in /proc. Omitted if there are none. */
  realPath?(path: string): string;
}

/** Resolves `path` against the absolute path `directory`. */
export function resolvePath(directory: string, path: string): string {
  const parts: string[] = [];
  for (const part of (path.startsWith("/") ? path : `${directory}/${path}`).split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "" && part !== ".") parts.push(part);
  }
  return `/${parts.join("/")}`;
}

export const parentOf = (path: string): string => resolvePath(path, "..");
export const baseName = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/** Returns whether `path` is `folder` or is inside it. */
export const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`);
