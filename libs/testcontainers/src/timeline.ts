import { appendFileSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join, resolve } from "node:path";

/** How long the default folder keeps the logs of a cluster. */
const KEPT_MS = 24 * 3_600_000;

/** The record of what a test has done and seen. Each line is written at once, so it survives a killed test. */
export class Timeline {
  /** The folder of the timeline and the logs. */
  readonly directory: string;

  /** Creates a new folder in `parent`. */
  constructor(parent = defaultParent()) {
    mkdirSync(parent, { recursive: true });
    const time = new Date().toISOString().slice(0, 19).replaceAll(":", "");
    this.directory = mkdtempSync(resolve(parent, `${time}-`));
  }

  note(text: string): void {
    appendFileSync(join(this.directory, "timeline.txt"), `${new Date().toISOString()} ${text}\n`);
  }

  /** Notes a failure, and returns an error that names the folder. */
  failure(message: string, cause?: unknown): Error {
    this.note(`error: ${message}`);
    return new Error(`${message}\nThe timeline and the logs are in ${this.directory}`, { cause });
  }
}

function defaultParent(): string {
  const { uid } = userInfo();
  const parent = join(tmpdir(), `trireme-tests-${uid}`);
  mkdirSync(parent, { recursive: true, mode: 0o700 });
  // Any user can take this name first, and could then replace the logs by links. Windows has no user IDs.
  const found = lstatSync(parent);
  if (uid >= 0 && (!found.isDirectory() || found.uid !== uid || (found.mode & 0o022) !== 0))
    throw new Error(`${parent} is not a private folder of this user: remove it, or use withLogDirectory()`);
  for (const name of readdirSync(parent).filter((one) => /^\d{4}-\d\d-\d\dT\d{6}-\w{6}$/.test(one))) {
    const changedAt = statSync(join(parent, name), { throwIfNoEntry: false })?.mtimeMs ?? Infinity;
    if (Date.now() - changedAt > KEPT_MS) rmSync(join(parent, name), { recursive: true, force: true });
  }
  return parent;
}
