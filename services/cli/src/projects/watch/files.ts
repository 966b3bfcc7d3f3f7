import { type FSWatcher, lstatSync, readdirSync, statSync, watch } from "node:fs";
import { dirname, join } from "node:path";
import type { WatchRule } from "@trireme/compose";
import { cliError } from "../../shared/errors/problem.ts";

type Filter = Pick<WatchRule, "path" | "matches" | "enters">;

export interface FileEvents {
  /**
   * Called for each path that was created, changed or deleted, possibly several times. If a folder has replaced a file
   * or the reverse, it is also called with `PATH/`, which stands for the deleted predecessor.
   */
  readonly onChange: (path: string) => void;
  readonly onError: (error: unknown) => void;
  readonly signal: AbortSignal;
}

/**
 * Watches the files of a rule, and returns those that exist. Only folders are watched, because editors replace a file
 * when they save it. Node's recursive mode is not used: on Linux it watches each file, also in ignored folders.
 */
export function watchFiles(
  { path: root, matches, enters }: Filter,
  { onChange, onError, signal }: FileEvents,
): string[] {
  const watchers = new Map<string, { readonly watcher: FSWatcher; readonly reported: Set<string> }>();
  /** The last type of each reported path. The journal bounds their number. */
  const wasFolder = new Map<string, boolean>();
  const listen = (folder: string, accepts: (path: string) => boolean): FSWatcher =>
    watch(folder, (_, name) => {
      const path = join(folder, name ?? "");
      try {
        if (accepts(path)) visit(path, onChange);
      } catch (thrown) {
        onError(thrown);
      }
    }).on("error", onError);
  const unwatch = (path: string, report?: (path: string) => void): void => {
    for (const [folder, { reported, watcher }] of watchers.has(path) ? watchers : []) {
      if (!`${folder}/`.startsWith(`${path}/`)) continue;
      watcher.close();
      watchers.delete(folder);
      // The files of a folder that was moved away have no events of their own.
      for (const one of reported) report?.(one);
    }
  };
  const visit = (path: string, report: (path: string) => void): void => {
    // A folder of this name may be another one now.
    unwatch(path, path === root ? undefined : report);
    if (matches(path)) report(path);
    try {
      const isFolder = (path === root ? statSync : lstatSync)(path).isDirectory();
      if (matches(path) && path !== root) {
        if (wasFolder.get(path) === !isFolder) report(`${path}/`);
        wasFolder.set(path, isFolder);
        watchers.get(dirname(path))?.reported.add(path);
      }
      if (!isFolder || !enters(path)) return;
      // Watch before listing, so that no file is missed.
      watchers.set(path, { watcher: listen(path, () => true), reported: new Set() });
      for (const name of readdirSync(path)) visit(join(path, name), report);
    } catch (thrown) {
      if (!isMissing(thrown)) throw explained(thrown, path);
    }
  };
  const parent = listen(dirname(root), (path) => path === root);
  signal.addEventListener("abort", () => {
    parent.close();
    unwatch(root);
  });
  const found: string[] = [];
  visit(root, (path) => found.push(path));
  return found;
}

export function isMissing(thrown: unknown): boolean {
  return ["ELOOP", "ENOENT", "ENOTDIR"].includes((thrown as NodeJS.ErrnoException).code ?? "");
}

function explained(cause: unknown, place: string): unknown {
  const fixes: Partial<Record<string, string>> = {
    ENOSPC: "list large folders under `ignore`, or raise the sysctl fs.inotify.max_user_watches",
    EMFILE: "end other programs that watch files, or raise the sysctl fs.inotify.max_user_instances",
    EACCES: "list the folder under `ignore`, or make it readable",
  };
  const { code = "" } = cause as NodeJS.ErrnoException;
  const fix = fixes[code];
  return fix === undefined ? cause : cliError("watch-failed", `cannot watch ${place} (${code})`, { place, fix, cause });
}
