import { type FSWatcher, lstatSync, readdirSync, statSync, watch } from "node:fs";
import { dirname, join } from "node:path";
import type { WatchRule } from "@trireme/compose";
import { cliError } from "../errors/problem.ts";

type Filter = Pick<WatchRule, "path" | "matches" | "enters">;

export interface FileEvents {
  /** Called for each path that was created, changed or deleted, possibly several times. */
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
  const watchers = new Map<string, FSWatcher>();
  const listen = (folder: string, accepts: (path: string) => boolean): FSWatcher =>
    watch(folder, (_, name) => {
      const path = join(folder, name ?? "");
      try {
        if (accepts(path)) visit(path, onChange);
      } catch (thrown) {
        onError(thrown);
      }
    }).on("error", onError);
  const unwatch = (path: string): void => {
    for (const [folder, watcher] of watchers.has(path) ? watchers : []) {
      if (!`${folder}/`.startsWith(`${path}/`)) continue;
      watcher.close();
      watchers.delete(folder);
    }
  };
  const visit = (path: string, report: (path: string) => void): void => {
    // A folder of this name may be another one now.
    unwatch(path);
    if (matches(path)) report(path);
    try {
      if (!(path === root ? statSync : lstatSync)(path).isDirectory() || !enters(path)) return;
      // Watch before listing, so that no file is missed.
      watchers.set(
        path,
        listen(path, () => true),
      );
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
  return ["ENOENT", "ENOTDIR"].includes((thrown as NodeJS.ErrnoException).code ?? "");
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
