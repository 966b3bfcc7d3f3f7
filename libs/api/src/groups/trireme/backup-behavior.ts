import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text, wide } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { ProjectBackup } from "./backup.ts";
import { PROJECTBACKUPS } from "./resources.ts";

export const BACKUP_BEHAVIOR = behavior(PROJECTBACKUPS, {
  defaults(backup) {
    (backup.spec ??= {}).cause ||= "Request";
  },
  validateUpdate({ spec }, old, problems) {
    immutable("spec", spec, old.spec, problems);
  },
  printer: printer<ProjectBackup>([
    NAME,
    text("Phase", "Phase of the backup.", ({ status }: ProjectBackup) => status?.phase ?? "Pending"),
    text("Cause", "What has started the backup.", ({ spec }: ProjectBackup) => spec.cause ?? ""),
    text("Revision", "The revision that ran.", ({ status }: ProjectBackup) => String(status?.revision ?? "")),
    text("Volumes", "The saved volumes, and all volumes.", ({ status: { volumes = [] } = {} }: ProjectBackup) => {
      return `${volumes.filter(({ snapshot }) => snapshot).length}/${volumes.length}`;
    }),
    text(
      "Pause",
      "How long the pods were paused.",
      ({ status }: ProjectBackup) => `${status?.pauseMilliseconds ?? 0}ms`,
    ),
    text("Reason", "The cause of a failure.", ({ status }: ProjectBackup) => status?.reason ?? ""),
    AGE,
    wide(
      text("Message", "Details of the phase.", ({ status }: ProjectBackup) => status?.message?.split("\n")[0] ?? ""),
    ),
  ]),
});
