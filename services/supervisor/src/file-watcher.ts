import { type FSWatcher, existsSync, watch } from "node:fs";
import { basename, dirname } from "node:path";

/** Polling interval for a file that cannot be watched, e.g. because the machine has run out of inotify instances. */
const FALLBACK_POLL_MS = 1_000;

/**
 * Calls `onChange` when a file is created, replaced or touched. If its directory does not exist, the first missing
 * directory is watched instead, so the caller must watch again after each change. Returns a function that stops
 * watching.
 */
export function watchPath(path: string, onChange: () => void): () => void {
  let entry = path;
  while (!existsSync(dirname(entry))) entry = dirname(entry);
  let watcher: FSWatcher | undefined;
  let timer: NodeJS.Timeout | undefined;
  try {
    watcher = watch(dirname(entry), (_, name) => name === basename(entry) && onChange()).on("error", onChange);
    // The directory may have been created just before the watch started.
    if (entry !== path && existsSync(entry)) timer = setTimeout(onChange);
  } catch {
    timer = setTimeout(onChange, FALLBACK_POLL_MS);
  }
  return () => {
    watcher?.close();
    clearTimeout(timer);
  };
}
