/** Reconstructs past objects from the present ones and the changes since. */
import { type KubeObject, keyOf, requirementsMatch, parseLabelSelector } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { readChange, byObject } from "@trireme/history";
import { cliError } from "../../shared/errors/problem.ts";
import type { Reference, Target } from "../objects/resolve.ts";
import { type Scope, listIn, narrowed } from "../objects/scope.ts";
import { queryFor, search, sender } from "./query.ts";

/** Returns the referenced objects as they were at `time`. Throws NotFound if a named one did not exist. */
export async function objectsAt(scope: Scope, reference: Reference, time: number): Promise<Target[]> {
  const { resource, name } = reference;
  const { fieldSelector, labelSelector = "" } = scope.selectors;
  if (fieldSelector !== undefined) throw cliError("usage", "--at cannot be combined with --field-selector");
  const namespace = (name === undefined ? undefined : await scope.currentProject()) ?? scope.namespace;
  // List first: a change between the two requests is then in the history.
  const selection = name === undefined ? {} : { fieldSelector: `metadata.name=${name}` };
  const present = await listIn(narrowed(scope, namespace), resource, selection);
  const changes = await search(scope.client, { ...queryFor(reference, namespace), since: time });
  const objects = new Map<string, KubeObject | undefined>(present.map((object) => [keyOf(object), object]));
  for (const first of byObject(changes).map((group) => group.at(-1)!)) {
    if (first.verb === "create") {
      objects.delete(keyOf({ metadata: first.object } as KubeObject));
      continue;
    }
    const { before } = await readChange(sender(scope.client), first.id);
    objects.set(keyOf(before!), before);
  }
  const selector = parseLabelSelector(labelSelector);
  const found = [...objects.keys()].toSorted().flatMap((key) => {
    const object = objects.get(key)!;
    const { creationTimestamp = "", labels } = object.metadata;
    return Date.parse(creationTimestamp) <= time && requirementsMatch(selector, labels) ? [{ resource, object }] : [];
  });
  if (name === undefined || found.length > 0) return found;
  throw new TriremeError("NotFound", `${resource.resource} "${name}" not found at ${new Date(time).toISOString()}`);
}
