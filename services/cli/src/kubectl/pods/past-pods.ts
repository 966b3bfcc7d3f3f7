import { type Service, formatLabelSelector } from "@trireme/api";
import { hasCode } from "@trireme/base";
import { serviceName } from "@trireme/compose";
import { ONE_OFF, lastingSelectorOf } from "@trireme/contracts";
import type { PodQuery } from "@trireme/history";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { type Target, findResource, parseReferences, resolveAll } from "../objects/resolve.ts";
import { type Scope, namespacesOf } from "../objects/scope.ts";

/** A name that no object has now. */
export interface MissingName {
  readonly name: string;
  /** Select the past pods of a service with this name, in each namespace of the scope. */
  readonly queries: readonly PodQuery[];
  /** The error to throw if there are none. */
  readonly error: unknown;
}

/**
 * Returns the query for the present and past pods of an object, or undefined if its kind has none. As in compose, the
 * pods of `tri run` do not count.
 */
export function podQueryOf({ resource: { group, kind }, object }: Target): PodQuery | undefined {
  const { name, namespace } = object.metadata;
  if (kind === "Pod") return { namespace, pod: name };
  if (kind === "CronJob") return { namespace, application: name };
  const isByLabels = kind === "Service" || kind === "ReplicationController";
  if (!isByLabels && !["apps", "batch", "policy"].includes(group)) return undefined;
  const selector = formatLabelSelector(
    isByLabels ? { matchLabels: (object as Service).spec?.selector ?? {} } : lastingSelectorOf(object),
  );
  return selector === "" ? undefined : { namespace, labelSelector: [`${selector},!${ONE_OFF}`] };
}

/** Like {@link resolveAll}, but returns the names that are not found instead of throwing, since they may have been deleted. */
export async function resolvePresentAndPast(
  scope: Scope,
  words: readonly string[],
  options?: Parameters<typeof resolveAll>[2],
): Promise<{ targets: Target[]; missing: MissingName[] }> {
  try {
    return { targets: await resolveAll(scope, words, options), missing: [] };
  } catch (error) {
    if (!hasCode(error, "NotFound")) throw error;
    if (words.length === 1) {
      const word = words[0]!;
      const [reference] = word.includes("/") ? await parseReferences(scope.client, words) : [];
      const { group = "", kind = "Pod" } = reference?.resource ?? {};
      if (kind !== "Pod" && !["apps", "batch"].includes(group)) throw error;
      // Compose allows names such as `my_api`, which the conversion has changed.
      const name = reference?.name ?? (word.includes("_") ? serviceName(word) : word);
      const queries = (await namespacesOf(scope)).map((namespace) => ({ namespace, application: name }));
      return { targets: [], missing: [{ name: word, queries, error }] };
    }
    // `KIND NAME...` is resolved as `KIND/NAME...`.
    const kind = await ignoreNotFound(findResource(scope.client, words[0]!));
    const names = kind === undefined ? words : words.slice(1).map((name) => `${words[0]}/${name}`);
    const each = await Promise.all(names.map((name) => resolvePresentAndPast(scope, [name])));
    return { targets: each.flatMap(({ targets }) => targets), missing: each.flatMap(({ missing }) => missing) };
  }
}
