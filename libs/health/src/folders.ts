import type { Node } from "@trireme/api";
import { LOCAL_PATH_ROOT, orphanedFoldersOn } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import type { Context, Finding } from "./facts.ts";

/** The cache of a node may lack a new volume for a moment. */
const ORPHAN_DELAY_MS = 15_000;

/** Returns one finding for each node with data that belongs to no volume. */
export function orphanFindings({ nodes }: Context): Finding[] {
  return [...nodes.values()].flatMap((node): Finding[] => {
    const { name } = node.metadata;
    const [first, ...others] = orphanedFoldersOn(node);
    if (first === undefined) return [];
    const pack = sh`tar -czf data.tgz -C ${`${rootOf(node)}/${first}`} .`;
    const subject = others.length === 0 ? "a volume" : `${others.length + 1} volumes`;
    return [
      {
        id: `orphans/${name}`,
        type: "FolderOrphaned",
        severity: "Warning",
        summary: `${name} reports the data of ${subject} that the cluster lacks`,
        reason: "such a volume is newer than a restored state of the cluster, or was deleted while the node was down",
        fix: `on ${name}, keep the data for an import with \`${pack}\`, and then delete the folder`,
        delayMs: ORPHAN_DELAY_MS,
        hasNoGrace: true,
      },
    ];
  });
}

/** A node reports its own root, so that text must not read as another command. */
export function rootOf({ metadata }: Node): string {
  const root = metadata.annotations?.[LOCAL_PATH_ROOT] ?? "";
  return /^\/[\w./-]{1,200}$/.test(root) ? root : "DATA_DIR/local-path";
}
