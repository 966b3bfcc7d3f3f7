import { TriremeError, ownValue } from "@trireme/base";
import {
  type FieldRequirement,
  type KubeObject,
  type LabelRequirement,
  type Resource,
  fieldsMatch,
  parseFieldSelector,
  parseLabelSelector,
  requirementsMatch,
  servedForm,
} from "@trireme/api";
import type { Attributes, StoredObject } from "../request/stored-object.ts";
import type { LabelOf } from "../storage/label-index.ts";
import { strategyFor } from "./kinds/strategies.ts";
import { type FieldGetter, fieldsAt } from "./kinds/strategy.ts";

/** A parsed label and field selector. */
export interface Selection {
  readonly matchesAll: boolean;
  /** The name in a field selector `metadata.name=<name>`. */
  readonly name: string | undefined;
  /** A label that all matching objects have, with one of these values. */
  readonly label: { readonly key: string; readonly values: readonly string[]; readonly of: LabelOf } | undefined;
  /** Set if objects must pass a conversion webhook before `matches`, which throws otherwise. */
  readonly prepare: Prepare | undefined;
  matches(object: KubeObject): boolean;
  /** Like `matches`, but decodes an object at most once for all selections. */
  matchesEncoded(state: StoredObject): boolean;
}

type Prepare = (states: readonly StoredObject[]) => Promise<void>;

/** Whether a stored object matches. An empty selector does not decode the object. */
export function isSelected(selection: Selection, state: StoredObject): boolean {
  if (selection.matchesAll) return true;
  return state.isEncoded ? selection.matchesEncoded(state) : selection.matches(state.object);
}

const META = fieldsAt("metadata.name", "metadata.namespace");

/**
 * Parses a label and a field selector. The fields of a custom resource are those of the version `resource`, to which
 * `prepare` converts stored objects. Throws BadRequest for unsupported fields.
 */
export function selectionOf(
  resource: Resource,
  labelSelector: string | undefined,
  fieldSelector: string | undefined,
  prepare?: Prepare,
): Selection {
  const labels: readonly LabelRequirement[] = parseLabelSelector(labelSelector ?? "");
  const fields: readonly FieldRequirement[] =
    fieldSelector === undefined || fieldSelector === "" ? [] : parseFieldSelector(fieldSelector);
  const selectable = resource.custom?.selectable;
  const getters: Readonly<Record<string, FieldGetter>> = {
    ...META,
    ...(selectable === undefined ? strategyFor(resource).fields : Object.fromEntries(selectable)),
  };
  for (const { field } of fields) {
    if (ownValue(getters, field) !== undefined) continue;
    // Name only the field, since kubectl already prints the whole selector.
    const known = Object.keys(getters).toSorted().join(", ");
    throw new TriremeError("BadRequest", `field label not supported: ${field}; supported fields: ${known}`);
  }
  const name = fields.find((one) => one.field === "metadata.name" && one.op === "=")?.value;
  const isVersioned = fields.some(({ field }) => selectable?.has(field));
  const attributesOf = (state: StoredObject): Attributes => {
    if (state.attributes !== undefined) return state.attributes;
    const object = state.readOnce();
    const values = Object.fromEntries(Object.entries(getters).map(([field, get]) => [field, get(object)]));
    return (state.attributes = { labels: object.metadata.labels, fields: values });
  };
  const labelsOf = (state: StoredObject) => (state.isEncoded ? attributesOf(state) : state.object.metadata).labels;
  const required = labels.find(({ op }) => op === "=" || op === "in");
  return {
    matchesAll: labels.length === 0 && fields.length === 0,
    name,
    label: required && { ...required, of: (state) => ownValue(labelsOf(state), required.key) },
    prepare: isVersioned && resource.custom?.webhook !== undefined ? prepare : undefined,
    matches: (object) =>
      requirementsMatch(labels, object.metadata.labels) &&
      fieldsMatch(fields, (field) => ownValue(getters, field)?.(isVersioned ? servedForm(resource, object) : object)),
    matchesEncoded(state) {
      const known = attributesOf(state);
      return requirementsMatch(labels, known.labels) && fieldsMatch(fields, (field) => known.fields[field]);
    },
  };
}
