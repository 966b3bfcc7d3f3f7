import type { KubeObject, Resource } from "../schema/resource.ts";
import type { Problems } from "../values/field-error.ts";
import type { Printer } from "./column.ts";

/** The functions of a built-in kind that do not derive from its schema. */
export interface Behavior<T extends KubeObject = KubeObject> {
  /** Sets defaults in place. Must be idempotent. */
  readonly defaults?: (object: T) => void;
  /** Validation that runs on both create and update. */
  readonly validate?: (object: T, problems: Problems) => void;
  /** Additional validation on create. */
  readonly validateCreate?: (object: T, problems: Problems) => void;
  /** Additional validation on update. */
  readonly validateUpdate?: (object: T, old: T, problems: Problems) => void;
  /** Replaces `validateUpdate` for the subresource `resize`. */
  readonly validateResize?: (object: T, old: T, problems: Problems) => void;
  /** Runs the expensive parts of `validate` in advance, one step at a time. */
  readonly validationSteps?: (object: T) => Iterable<void>;
  /** Returns warnings about deprecated fields and likely mistakes in a valid object. */
  readonly warnings?: (object: T, old: T | undefined) => Iterable<string>;
  /** The columns of `kubectl get`. By default, name and age. */
  readonly printer?: Printer;
}

/** Returns the key of a kind's behavior. All versions of a kind share it. */
export function groupKind({ group, kind }: Pick<Resource, "group" | "kind">): string {
  return `${group}/${kind}`;
}

/** Returns an entry of a map from {@link groupKind} to behavior. */
export function behavior<T extends KubeObject>(
  resource: Pick<Resource<T>, "group" | "kind" | "phantom">,
  functions: Behavior<NoInfer<T>>,
): [string, Behavior] {
  return [groupKind(resource), functions as Behavior];
}
