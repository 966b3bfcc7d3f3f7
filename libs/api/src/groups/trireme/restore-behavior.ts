import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { ProjectRestore } from "./restore.ts";
import { PROJECTRESTORES } from "./resources.ts";

export const RESTORE_BEHAVIOR = behavior(PROJECTRESTORES, {
  defaults(restore) {
    restore.spec ??= {};
  },
  validateUpdate({ spec }, old, problems) {
    immutable("spec", spec, old.spec, problems);
  },
  printer: printer<ProjectRestore>([
    NAME,
    text("Phase", "Phase of the restore.", ({ status }: ProjectRestore) => status?.phase ?? "Pending"),
    text("Message", "Details of the phase.", ({ status }: ProjectRestore) => status?.message?.split("\n")[0] ?? ""),
    AGE,
  ]),
});
