import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";

/**
 * Persists which namespaces had NetworkPolicies when the API was last available. While no apiserver is reachable, pods
 * in all other namespaces start without waiting for policies.
 */
export class SavedNamespaces {
  private readonly path: string;
  private names: ReadonlySet<string> | undefined;

  constructor(path: string) {
    this.path = path;
    try {
      this.names = new Set(JSON.parse(readFileSync(path, "utf8")) as string[]);
    } catch {
      // A new node has no file yet. Assume that any namespace may have policies.
    }
  }

  mayHavePolicies(namespace: string): boolean {
    return this.names?.has(namespace) ?? true;
  }

  async save(names: ReadonlySet<string>): Promise<void> {
    if (this.names?.size === names.size && [...names].every((name) => this.names?.has(name))) return;
    await writeFile(`${this.path}.new`, JSON.stringify([...names].toSorted()), { mode: 0o600 });
    await rename(`${this.path}.new`, this.path);
    this.names = names;
  }
}
