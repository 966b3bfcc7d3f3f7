import type { WatchRule } from "@trireme/compose";
import { cliError } from "../../shared/errors/problem.ts";

/** Bounds the memory of one rule. */
const MAX_PATHS = 200_000;

/**
 * The paths of a service that have changed since its image was built, each with the revision of its last change. A
 * container that has received a revision needs only the later ones; a new container needs all.
 */
export class Journal {
  revision = 0;
  private readonly paths = new Map<WatchRule, Map<string, number>>();

  record(rule: WatchRule, path: string): void {
    const paths = this.paths.get(rule) ?? new Map<string, number>();
    if (paths.size >= MAX_PATHS && !paths.has(path)) {
      throw cliError("watch-failed", `more than ${MAX_PATHS} files in ${rule.path} have changed`, {
        fix: "list generated folders under `ignore`, and start `tri watch` again",
      });
    }
    this.paths.set(rule, paths.set(path, ++this.revision));
  }

  /** Returns the paths that have changed after a revision, for the rules that have any. */
  since(revision: number, accepts: (rule: WatchRule) => boolean): [WatchRule, string[]][] {
    return [...this.paths].flatMap(([rule, paths]): [WatchRule, string[]][] => {
      const later = accepts(rule) ? [...paths].flatMap(([path, at]) => (at > revision ? path : [])) : [];
      return later.length === 0 ? [] : [[rule, later]];
    });
  }

  /** Drops the changes up to a revision that a new image contains. */
  compact(revision: number, isBuilt: (rule: WatchRule) => boolean): void {
    for (const [rule, paths] of this.paths) {
      for (const [path, at] of isBuilt(rule) ? paths : []) if (at <= revision) paths.delete(path);
    }
  }
}
