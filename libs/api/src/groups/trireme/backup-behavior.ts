import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { ProjectBackup } from "./backup.ts";
import { PROJECTBACKUPS } from "./resources.ts";

export const BACKUP_BEHAVIOR = behavior(PROJECTBACKUPS, {
  defaults(backup) {
    backup.spec ??= {};
  },
  validateUpdate({ spec }, old, problems) {
    immutable("spec", spec, old.spec, problems);
  },
  printer: printer<ProjectBackup>([
    NAME,
    text("Phase", "Phase of the backup.", ({ status }: ProjectBackup) => status?.phase ?? "Pending"),
    text("Message", "Details of the phase.", ({ status }: ProjectBackup) => status?.message?.split("\n")[0] ?? ""),
    AGE,
  ]),
});
