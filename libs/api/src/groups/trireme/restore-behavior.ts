import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsSubdomainProblems } from "../../values/names.ts";
import type { NodeRecovery } from "./recovery.ts";
import { NODERECOVERIES, PROJECTRESTORES } from "./resources.ts";
import type { ProjectRestore, ProjectRestoreSpec } from "./restore.ts";

type Request = ProjectRestore | NodeRecovery;

/** The controller, which all projects share, compares each volume with each claim. */
const MAX_VOLUMES = 1000;

const PHASE = text("Phase", "Phase of the request.", ({ status }: Request) => status?.phase ?? "Pending");
const MESSAGE = text(
  "Message",
  "Details of the phase.",
  ({ status }: Request) => status?.message?.split("\n")[0] ?? "",
);

function validateName(path: string, name: string | undefined, problems: Problems): void {
  if (name !== undefined) problems.each(path, name, dnsSubdomainProblems(name));
}

export function validateRestoreSpec(path: string, spec: ProjectRestoreSpec, problems: Problems): void {
  const { backup, undo, volumes = [], nodes = {} } = spec;
  validateName(`${path}.backup`, backup, problems);
  validateName(`${path}.undo`, undo, problems);
  for (const [claim, node] of Object.entries(nodes)) validateName(`${path}.nodes[${claim}]`, node, problems);
  if (volumes.length > MAX_VOLUMES) problems.tooMany(`${path}.volumes`, volumes.length, MAX_VOLUMES);
  if (undo !== undefined && (backup !== undefined || Object.keys(nodes).length > 0))
    problems.forbidden(`${path}.undo`, "may not be set together with backup or nodes");
}

export const RESTORE_BEHAVIOR = behavior(PROJECTRESTORES, {
  defaults(restore) {
    restore.spec ??= {};
  },
  validate: ({ spec }, problems) => validateRestoreSpec("spec", spec, problems),
  validateUpdate: ({ spec }, old, problems) => immutable("spec", spec, old.spec, problems),
  printer: printer<ProjectRestore>([NAME, PHASE, MESSAGE, AGE]),
});

export const RECOVERY_BEHAVIOR = behavior(NODERECOVERIES, {
  validate({ spec }: Partial<NodeRecovery>, problems) {
    validateName("spec.node", spec?.node ?? "", problems);
    validateName("spec.to", spec?.to, problems);
  },
  validateUpdate: ({ spec }, old, problems) => immutable("spec", spec, old.spec, problems),
  printer: printer<NodeRecovery>([
    NAME,
    text("Node", "The lost node.", ({ spec }: NodeRecovery) => spec.node),
    PHASE,
    MESSAGE,
    AGE,
  ]),
});
