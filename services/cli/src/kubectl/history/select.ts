import { type Change, byObject, describeObject } from "@trireme/history";
import { cliError } from "../../shared/errors/problem.ts";

/** Resources whose deletion also deletes data or other objects. */
const CONTAINERS = new Set(["namespaces", "persistentvolumeclaims", "customresourcedefinitions"]);

/**
 * Returns the change that `tri undo NAME` reverts. `changes` are those that match the name, also by controllers, newest
 * first. Objects in `namespace` are preferred. Throws if the choice needs an id.
 */
export function selectChange(changes: readonly Change[], name: string, namespace?: string): Change | undefined {
  const latest = byObject(changes).flatMap((group) => lastChangeOf(group) ?? []);
  const near = preferring(latest, ({ object }) => object.namespace === namespace);
  // A deletion by a controller usually follows from one by a user, whose undo includes it.
  const candidates = preferring(near, ({ bySystem }) => !bySystem).toSorted((a, b) => b.revision - a.revision);
  if (new Set(candidates.map(({ object }) => `${object.namespace}/${object.name}`)).size > 1) {
    const choices = candidates.slice(0, 5).map(({ id, object }) => `\`tri undo ${id}\` for ${describeObject(object)}`);
    throw cliError("ambiguous-name", `${name} matches several objects`, { fix: `use ${choices.join(", or ")}` });
  }
  const [change] = candidates;
  if (change?.verb !== "create" || !CONTAINERS.has(change.object.resource)) return change;
  const ofObject = byObject(changes).find((group) => group.includes(change))!;
  const deletion = ofObject.find(({ verb }) => verb === "delete");
  const resume = deletion === undefined ? "" : `\`tri undo ${deletion.id}\` to continue an incomplete restore, or `;
  throw cliError("undo-refused", `the last change of ${describeObject(change.object)} is its creation`, {
    fix: `use ${resume}\`tri undo ${change.id}\` to delete it with its content`,
  });
}

/** Returns the deletion of a deleted object, and otherwise its last change by a user. */
function lastChangeOf(changes: readonly Change[]): Change | undefined {
  const { uid } = changes[0]!.object;
  const deletion = changes.find(({ verb, object }) => verb === "delete" && object.uid === uid);
  return deletion ?? changes.find(({ bySystem }) => !bySystem);
}

function preferring(changes: Change[], isPreferred: (change: Change) => boolean): Change[] {
  return changes.some(isPreferred) ? changes.filter(isPreferred) : changes;
}
