/** Recognizes the changes that are one part of a release. Their undo would leave the release inconsistent. */
import { CONFIG_CHECKSUM } from "@trireme/contracts";
import type { Change, ChangeObjects } from "../changes.ts";
import { isOfRevision } from "../commands.ts";
import { fieldAt } from "./fields.ts";
import { builtInKind, describeChanged } from "./state.ts";

const HELM_RECORD = /^sh\.helm\.release\.v1\.(.+)\.v\d+$/;
const CHECKSUM = ["spec", "template", "metadata", "annotations", CONFIG_CHECKSUM];

/**
 * Whether a change rolls out new Secrets or ConfigMaps of a project without a Project. Its undo would leave their new content in
 * place, so `tri rollback` must revert it. May miss a change that lists only some of its fields.
 */
export function needsRollback({ fields, release }: Change): boolean {
  return release === undefined && fields.includes(`spec.template.metadata.annotations[${CONFIG_CHECKSUM}]`);
}

/** Returns why only a rollback of its release can revert a change, or undefined. */
export function releaseConflict(objects: ChangeObjects): string | undefined {
  const { change, before, after } = objects;
  const { object, verb } = change;
  const name = describeChanged(objects);
  const rollback = `Use \`tri rollback ${object.namespace}\`.`;
  if (verb === "update" && fieldAt(before, CHECKSUM) !== fieldAt(after, CHECKSUM)) {
    return `${name} was changed together with its secrets or files, which an undo would not revert. ${rollback}`;
  }
  if (builtInKind(object) !== "Secret") return undefined;
  if (isOfRevision({ object })) return `${name} records a release of a compose project. ${rollback}`;
  const release = HELM_RECORD.exec(object.name)?.[1];
  const fix = `Use \`helm rollback ${release} -n ${object.namespace}\`, or \`helm install\` if it is uninstalled.`;
  return release && `${name} records a release of Helm. ${fix}`;
}
