import { replaceFile } from "./files.ts";

/** A file of one process that is replaced without blocking the thread. At most one write runs, and one waits. */
export class StateFile {
  readonly path: string;
  private content = "";
  private last: Promise<unknown> = Promise.resolve();
  private waiting: Promise<void> | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Resolves once this content or a later one is on the disk. Rejects like {@link replaceFile}. */
  save(content: string): Promise<void> {
    this.content = content;
    this.waiting ??= this.last.then(() => {
      this.waiting = undefined;
      return replaceFile(this.path, this.content);
    });
    // The callers receive the error through `waiting`.
    this.last = this.waiting.catch(() => undefined);
    return this.waiting;
  }
}
