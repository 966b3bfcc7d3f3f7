// oxlint-disable-next-line no-restricted-imports -- replaces a symbolic link
import { chmodSync, existsSync, mkdirSync, readFileSync, readlinkSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { replaceFileSync } from "@trireme/system";
import { CONFIG_FILE, type ProxyFiles } from "./render.ts";

/** Name of the symlink to the active configuration directory. */
const CURRENT = "current";

/** Writes a file atomically, unless it is unchanged. Haproxy reads it through the group, which it inherits from its folder. */
export function writeGroupFile(path: string, content: string): void {
  if (existsSync(path) && readFileSync(path, "utf8") === content) return;
  mkdirSync(dirname(path), { recursive: true });
  chmodSync(dirname(path), 0o2750);
  replaceFileSync(path, content, { mode: 0o640, sync: "file" });
}

/**
 * Writes each version of haproxy's configuration to its own directory, so that haproxy never starts with a mix of
 * versions.
 */
export class ConfigFiles {
  private readonly dir: string;

  constructor(dir: string) {
    this.dir = dir;
  }

  /** The configuration version that haproxy will load when it next starts. */
  get current(): string | undefined {
    return existsSync(this.link) ? readlinkSync(this.link) : undefined;
  }

  /** Writes a new version, which `check` may reject by throwing, and makes it the current one. */
  async replace({ files, version }: ProxyFiles, check: (dir: string) => Promise<void>): Promise<void> {
    const dir = join(this.dir, version);
    const previous = this.current;
    try {
      for (const [name, content] of files) writeGroupFile(join(dir, name), content);
      await check(dir);
    } catch (error) {
      rmSync(dir, { recursive: true, force: true });
      throw error;
    }
    const link = `${this.link}.new`;
    rmSync(link, { force: true });
    symlinkSync(version, link);
    renameSync(link, this.link);
    if (previous !== undefined) rmSync(join(this.dir, previous), { recursive: true, force: true });
  }

  /** Returns whether `check` accepts the files. */
  async accepts({ files }: ProxyFiles, check: (dir: string) => Promise<void>): Promise<boolean> {
    const dir = join(this.dir, "trial");
    try {
      for (const [name, content] of files) writeGroupFile(join(dir, name), content);
      await check(dir);
      return true;
    } catch {
      return false;
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  }

  /** Persists endpoint changes in the current configuration file, so that they survive a haproxy restart. */
  update({ files, version }: ProxyFiles): void {
    writeGroupFile(join(this.dir, version, CONFIG_FILE), files.get(CONFIG_FILE) ?? "");
  }

  /** Removes all versions. Haproxy does not start without one. */
  clear(): void {
    const { current } = this;
    rmSync(this.link, { force: true });
    if (current !== undefined) rmSync(join(this.dir, current), { recursive: true, force: true });
  }

  private get link(): string {
    return join(this.dir, CURRENT);
  }
}
