import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, orNone, printer, text } from "../../behavior/column.ts";
import { inRange } from "../../behavior/numbers.ts";
import { apiVersionOf } from "../../schema/resource.ts";
import type { Problems } from "../../values/field-error.ts";
import { valueAt } from "../../values/json-path.ts";
import { dnsSubdomainProblems } from "../../values/names.ts";
import { BACKUP_BEHAVIOR } from "./backup-behavior.ts";
import { RECOVERY_BEHAVIOR, RESTORE_BEHAVIOR, validateRestoreSpec } from "./restore-behavior.ts";
import { CLONE_BEHAVIOR } from "./clone-behavior.ts";
import { IMAGE_BEHAVIOR } from "./image-behavior.ts";
import { CHANNEL_BEHAVIOR } from "./notification-behavior.ts";
import { MEMBER_KINDS, PROJECTS } from "./resources.ts";
import { HEALTH_BEHAVIOR } from "./health-behavior.ts";
import {
  COMMIT_FIELDS,
  MAX_CHANGES,
  MAX_CHANGE_LENGTH,
  MAX_COMMIT_FIELD_LENGTH,
  MAX_TIMEOUT_SECONDS,
  type Project,
} from "./schema.ts";

/** Bounds the texts that the status repeats. */
const MAX_TEXT_LENGTH = 1024;
/** The controller, which all projects share, compares each entry of a list with each object. */
const MAX_ENTRIES = 1000;
/** The role `view` may read Projects, but not Secrets. */
const INLINE_KINDS = MEMBER_KINDS.filter(({ kind }) => kind !== "Secret");

function defaultProject(project: Project): void {
  const spec = (project.spec ??= {});
  spec.timeoutSeconds ??= 300;
  spec.onFailure ||= spec.restore || spec.rollbackTo ? "Keep" : "RollBack";
}

function validateProject({ metadata: { name, namespace }, spec }: Project, problems: Problems): void {
  if (namespace && name !== namespace) {
    problems.invalid("metadata.name", name, `must be the name of its namespace, "${namespace}"`);
  }
  inRange("spec.timeoutSeconds", spec.timeoutSeconds, 1, MAX_TIMEOUT_SECONDS, problems);
  for (const key of ["requestID", "cause"] as const) {
    if ((spec[key] ?? "").length > MAX_TEXT_LENGTH) problems.tooLong(`spec.${key}`, MAX_TEXT_LENGTH);
  }
  for (const key of COMMIT_FIELDS) {
    if ((spec[key] ?? "").length > MAX_COMMIT_FIELD_LENGTH) problems.tooLong(`spec.${key}`, MAX_COMMIT_FIELD_LENGTH);
  }
  for (const key of ["skipServices", "restartServices", "deleteVolumes", "readOnlyFolders", "workingSites"] as const) {
    const { length } = spec[key] ?? [];
    if (length > MAX_ENTRIES) problems.tooMany(`spec.${key}`, length, MAX_ENTRIES);
  }
  if (spec.remove && !spec.suspend) problems.forbidden("spec.remove", "may be set only together with spec.suspend");
  const { changes = [] } = spec;
  if (changes.length > MAX_CHANGES) problems.tooMany("spec.changes", changes.length, MAX_CHANGES);
  if (changes.some(({ length }) => length > MAX_CHANGE_LENGTH)) problems.tooLong("spec.changes", MAX_CHANGE_LENGTH);
  if (spec.restore !== undefined) {
    const { name: restore, spec: wanted = {} } = spec.restore;
    problems.each("spec.restore.name", restore, dnsSubdomainProblems(restore));
    validateRestoreSpec("spec.restore.spec", wanted, problems);
    if (spec.onFailure !== "Keep")
      problems.invalid("spec.onFailure", spec.onFailure, 'must be "Keep": a rollback would not return the data');
  }
  validateObjects(name, spec.objects ?? [], problems);
  if (spec.source === undefined) return;
  const { secretName, digest } = spec.source;
  if (spec.objects !== undefined) problems.forbidden("spec.objects", "may not be set together with spec.source");
  problems.each("spec.source.secretName", secretName, dnsSubdomainProblems(secretName));
  if (!/^sha256:[\da-f]{64}$/.test(digest)) {
    problems.invalid("spec.source.digest", digest, 'must be "sha256:" and 64 lower-case hexadecimal digits');
  }
}

/** Validates the identity of each object. Its content is validated when the controller applies it. */
function validateObjects(project: string, objects: readonly Record<string, unknown>[], problems: Problems): void {
  const seen = new Set<string>();
  for (const [index, { apiVersion, kind, metadata }] of objects.entries()) {
    const path = `spec.objects[${index}]`;
    const resource = INLINE_KINDS.find((one) => one.kind === kind);
    if (resource === undefined) {
      const kinds = INLINE_KINDS.map((one) => one.kind);
      problems.notSupported(`${path}.kind`, kind, kinds);
      continue;
    }
    const served = apiVersionOf(resource);
    if (apiVersion !== served) problems.notSupported(`${path}.apiVersion`, apiVersion, [served]);
    const namespace = valueAt(metadata, ["namespace"]) ?? project;
    if (namespace !== project) problems.invalid(`${path}.metadata.namespace`, namespace, `must be "${project}"`);
    const name = valueAt(metadata, ["name"]);
    if (typeof name !== "string") {
      problems.required(`${path}.metadata.name`);
      continue;
    }
    problems.each(`${path}.metadata.name`, name, dnsSubdomainProblems(name));
    if (seen.has(`${resource.kind}/${name}`)) problems.duplicate(`${path}.metadata.name`, name);
    seen.add(`${resource.kind}/${name}`);
  }
}

/** Returns the status, unless it describes an earlier spec. */
function currentStatus({ metadata, status }: Project): Project["status"] {
  return status?.observedGeneration === metadata.generation ? status : undefined;
}

const projectPrinter = printer<Project>([
  NAME,
  text("Phase", "Phase of the latest release.", (project: Project) => currentStatus(project)?.phase ?? "Pending"),
  text("Revision", "Current revision.", ({ status }: Project) =>
    orNone(status?.revisions?.at(-1)?.revision.toString()),
  ),
  text("Message", "Details of the phase.", (project: Project) => currentStatus(project)?.message ?? ""),
  AGE,
]);

export const TRIREME_BEHAVIORS = [
  HEALTH_BEHAVIOR,
  CHANNEL_BEHAVIOR,
  behavior(PROJECTS, { defaults: defaultProject, validate: validateProject, printer: projectPrinter }),
  BACKUP_BEHAVIOR,
  CLONE_BEHAVIOR,
  RECOVERY_BEHAVIOR,
  RESTORE_BEHAVIOR,
  IMAGE_BEHAVIOR,
];
