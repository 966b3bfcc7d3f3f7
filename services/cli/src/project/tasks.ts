/** Tasks that other services wait for with `service_completed_successfully`, such as migrations. Pure. */
import type { Deployment, Job, KubeObject } from "@trireme/api";
import { DEPENDS_ON, parseDependencies } from "@trireme/extensions";
import type { Change } from "../manifests/apply.ts";
import { isFinished } from "./stop.ts";
import { folderOf } from "./storage.ts";

/** Whether `object` is a Job whose completion one of `all` waits for. */
export function isAwaited({ kind, metadata }: KubeObject, all: readonly KubeObject[]): boolean {
  const waits = (other: KubeObject): boolean => {
    const text = (other as Partial<Deployment>).spec?.template?.metadata?.annotations?.[DEPENDS_ON] ?? "";
    return (parseDependencies(text) ?? []).some((it) => it.condition === "completed" && it.service === metadata.name);
  };
  return kind === "Job" && all.some((other) => other.metadata.namespace === metadata.namespace && waits(other));
}

/**
 * Replaces the awaited tasks that have ended and mount a folder of the machine. `docker compose up` runs them again, and
 * their definition does not show whether the folder has new migrations.
 */
export function withRepeatedTasks(changes: readonly Change[]): Change[] {
  const all = changes.flatMap(({ after }) => after ?? []);
  const folders = new Set(all.filter(folderOf).map(({ metadata }) => metadata.name));
  const mountsFolder = ({ spec }: Job): boolean =>
    (spec.template.spec?.volumes ?? []).some((one) => folders.has(one.persistentVolumeClaim?.claimName ?? ""));
  return changes.map((change) => {
    const { before, manifest } = change;
    const hasEnded =
      manifest.isReplaceable && change.result !== "deleted" && before !== undefined && isFinished(before);
    return hasEnded && isAwaited(before, all) && mountsFolder(before as Job)
      ? { ...change, result: "replaced" }
      : change;
  });
}
