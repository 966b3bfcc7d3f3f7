import { createHash, hash, randomUUID } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Result } from "./results.ts";

/** Git's own folder, and the entries of .gitignore. */
const NOT_SOURCE = /^(\.git|\.tools|\.build|\.temp|node_modules|gen|coverage|root\.pem|.*\.tsbuildinfo)$/;
const KEEP_MS = 14 * 24 * 3600 * 1000;

/** Returns a hash of the names and contents of all source files. */
export function hashSources(dir: string): string {
  const sum = createHash("sha256");
  for (const entry of readdirSync(dir, { withFileTypes: true }).toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    if (NOT_SOURCE.test(entry.name)) continue;
    const path = join(dir, entry.name);
    if (entry.isDirectory()) sum.update(`${entry.name}/${hashSources(path)}\n`);
    else if (entry.isFile()) sum.update(`${entry.name} ${hash("sha256", readFileSync(path))}\n`);
  }
  return sum.digest("hex").slice(0, 16);
}

/** The results of all runs on one state of the sources. Each run appends to a file of its own, so there is no lock. */
export class TestRecord {
  readonly hash: string;
  readonly #root: string;
  readonly #dir: string;
  readonly #file: string;

  constructor(root: string) {
    this.hash = hashSources(root);
    this.#root = root;
    this.#dir = join(root, ".build/reports/results");
    this.#file = join(this.#dir, `${this.hash}-${randomUUID()}.jsonl`);
    mkdirSync(this.#dir, { recursive: true });
    for (const path of readdirSync(this.#dir).map((name) => join(this.#dir, name))) {
      const changedAt = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
      if (Date.now() - changedAt > KEEP_MS) rmSync(path, { force: true });
    }
  }

  /** Whether the sources are still those of the record. */
  isCurrent(): boolean {
    return hashSources(this.#root) === this.hash;
  }

  add(result: Result): void {
    appendFileSync(this.#file, `${JSON.stringify({ at: Date.now(), ...result })}\n`);
  }

  /** Returns all results, the oldest first. Ignores a last line that is incomplete. */
  read(): Result[] {
    return readdirSync(this.#dir)
      .filter((name) => name.startsWith(this.hash))
      .flatMap((name) => readFileSync(join(this.#dir, name), "utf8").split("\n").slice(0, -1))
      .map((line) => JSON.parse(line) as Result & { at: number })
      .toSorted((a, b) => a.at - b.at);
  }
}
