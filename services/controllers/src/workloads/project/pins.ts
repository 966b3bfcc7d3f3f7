/** Decides which images of a project the nodes hold. Pure. */
import { isPin } from "@trireme/compose";
import { type ProjectImageList, heldImageName } from "@trireme/contracts";
import { type Revision, defaultRollback, lastGoodRevision } from "@trireme/release";

export type ListedPins = ProjectImageList["images"];

export interface PinChange {
  readonly name: string;
  /** Nodes copy a held image, may delete a spare one, and delete an unused one. */
  readonly to: "held" | "spare" | "unused";
}

/** Holds the images of the current revision and of those to which a failure or `tri rollback` returns. */
export function pinChanges(project: string, listed: ListedPins, revisions: readonly Revision[]): PinChange[] {
  const namesOf = (some: readonly (Revision | undefined)[]): Set<string> => {
    const pins = some.flatMap((one) => Object.values(one?.version.pins ?? {})).filter(isPin);
    return new Set(pins.map(({ reference }) => heldImageName(project, reference)));
  };
  const held = namesOf([revisions.at(-1), lastGoodRevision(revisions), defaultRollback(revisions)]);
  const used = namesOf(revisions);
  return listed.flatMap(({ name, spare }): PinChange[] => {
    if (held.has(name)) return spare ? [{ name, to: "held" }] : [];
    if (used.has(name)) return spare ? [] : [{ name, to: "spare" }];
    return [{ name, to: "unused" }];
  });
}
