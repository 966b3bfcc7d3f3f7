import { existsSync, readFileSync, readdirSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import { replaceFile, syncDirectory } from "@trireme/system";

/** A map that survives a power cut, with one file per key. Writes of one key must not overlap. */
export class Records<T extends object> {
  private readonly dir: string;
  /** A damaged record is an error for its readers: without it, a mounted volume would count as unused. */
  private readonly entries = new Map<string, T | TriremeError>();

  constructor(dir: string) {
    this.dir = dir;
    for (const name of existsSync(dir) ? readdirSync(dir) : []) {
      if (name.endsWith(".json")) this.entries.set(name.slice(0, -".json".length), this.read(join(dir, name)));
    }
  }

  keys(): string[] {
    return [...this.entries.keys()];
  }

  values(): T[] {
    return this.keys().map((key) => this.get(key)!);
  }

  get(key: string): T | undefined {
    const entry = this.entries.get(key);
    if (entry instanceof TriremeError) throw entry;
    return entry;
  }

  async set(key: string, value: T): Promise<void> {
    const text = JSON.stringify(value);
    if (text === JSON.stringify(this.entries.get(key))) return;
    if (await mkdir(this.dir, { recursive: true, mode: 0o700 })) await syncDirectory(dirname(this.dir));
    await replaceFile(join(this.dir, `${key}.json`), text);
    this.entries.set(key, value);
  }

  /** Needs no free disk space. */
  async delete(key: string): Promise<void> {
    await rm(join(this.dir, `${key}.json`), { force: true });
    await syncDirectory(this.dir);
    this.entries.delete(key);
  }

  private read(path: string): T | TriremeError {
    try {
      return JSON.parse(readFileSync(path, "utf8")) as T;
    } catch (error) {
      return new TriremeError("InternalError", `failed to read ${path}: ${errorFrom(error).message}`, {
        fix: "delete it and reboot",
      });
    }
  }
}
