import { hash, randomUUID } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { Sources } from "./inputs.ts";
import type { Result } from "./results.ts";

const KEEP_MS = 14 * 24 * 3600 * 1000;
/** Checking the sources after each of hundreds of unit test files would take longer than their tests. */
const RECHECK_MS = 5_000;

/** The suite and the arguments with which an item runs. */
export interface Invocation {
  readonly suite: { readonly name: string };
  readonly args: readonly string[];
}

type Entry = Result & { readonly key: string; readonly at: number };

/** The results of all runs, each keyed by its inputs. Each run appends to a file of its own, so there is no lock. */
export class TestRecord {
  readonly #sources: Sources;
  readonly #file: string;
  readonly #entries: Map<string, Entry[]>;
  #changed = { at: -Infinity, files: new Set<string>() };

  constructor(root: string) {
    this.#sources = new Sources(root);
    const dir = join(root, ".build/reports/results");
    this.#file = join(dir, `${randomUUID()}.jsonl`);
    mkdirSync(dir, { recursive: true });
    const entries = readdirSync(dir).flatMap((name) => readUnlessExpired(join(dir, name)));
    this.#entries = Map.groupBy(
      entries.toSorted((a, b) => a.at - b.at),
      ({ key }) => key,
    );
  }

  /** Returns the results that earlier runs had with the present inputs, the oldest first. */
  runsOf(invocation: Invocation, item: string): readonly Result[] {
    return this.#entries.get(this.#identify(invocation, item).key) ?? [];
  }

  /** Adds a result. Returns false instead if one of its inputs has changed since this run started. */
  add(invocation: Invocation, result: Result): boolean {
    const at = Date.now();
    if (at - this.#changed.at > RECHECK_MS) this.#changed = { at, files: this.#sources.changed() };
    const { key, inputs } = this.#identify(invocation, result.item);
    if (inputs.some((file) => this.#changed.files.has(file))) return false;
    appendFileSync(this.#file, `${JSON.stringify({ ...result, key, at })}\n`);
    return true;
  }

  #identify({ suite, args }: Invocation, item: string): { key: string; inputs: readonly string[] } {
    const inputs = this.#sources.inputsOf(suite.name, item);
    return { key: hash("sha256", JSON.stringify([item, args, this.#sources.digest(inputs)])), inputs };
  }
}

/** Ignores a last line that is incomplete. */
function readUnlessExpired(path: string): Entry[] {
  if (Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) > KEEP_MS) {
    rmSync(path, { force: true });
    return [];
  }
  const lines = readFileSync(path, "utf8").split("\n").slice(0, -1);
  return lines.map((line) => JSON.parse(line) as Entry);
}
