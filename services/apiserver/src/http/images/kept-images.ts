/**
 * Keeps the images of a deleted namespace for the undo of the deletion. Their entries stay in the list of pushed images,
 * so that the nodes keep them, and each has a mark: `KEY.deleted: TIME IDENTITY`. Agents ignore values of that form.
 */
import { projectOfImage } from "@trireme/extensions";

type List = Readonly<Record<string, string>>;

/** With their marks, this many entries fit into the part of the list that namespaces cannot fill. */
const MAX_KEPT = 300;
const SUFFIX = ".deleted";

export const markOf = (key: string): string => key + SUFFIX;

/** Returns the entries that a namespace may use. A later namespace of the same name may belong to another user. */
export function withoutKept(list: List): List {
  return Object.fromEntries(Object.entries(list).filter(([key]) => list[markOf(key)] === undefined));
}

/**
 * Returns the merge patch that gives a restored namespace its images back, and removes those that have expired or whose
 * namespace has a successor. `identityOf` returns the `namespaceIdentity` of an existing namespace.
 */
export function sweepKept(
  list: List,
  identityOf: (namespace: string) => string | undefined,
  expiredUntil: number,
): Record<string, null> {
  const marks = Object.entries(list).flatMap(([mark, value]) => {
    const [time, identity] = value.split(" ");
    return mark.endsWith(SUFFIX) ? { mark, key: mark.slice(0, -SUFFIX.length), time: Number(time), identity } : [];
  });
  const removed = marks
    .toSorted((a, b) => b.time - a.time)
    .flatMap(({ mark, key, time, identity }, index) => {
      const namespace = list[key] && projectOfImage(list[key]);
      if (!namespace || identityOf(namespace) === identity) return [mark];
      return identityOf(namespace) === undefined && time > expiredUntil && index < MAX_KEPT ? [] : [mark, key];
    });
  return Object.fromEntries(removed.map((key) => [key, null]));
}
