import {
  type CustomResourceDefinition,
  type CustomResourceDefinitionCondition,
  type CustomResourceDefinitionNames,
  findCondition,
  isConditionTrue,
} from "@trireme/api";

/** Finalizer that blocks deletion of a CRD until all of its custom resources are deleted. */
export const CLEANUP_FINALIZER = "customresourcecleanup.apiextensions.k8s.io";

const TERMINATING = {
  type: "Terminating",
  status: "True",
  reason: "InstanceDeletionInProgress",
  message: "CustomResource deletion is in progress",
};

/**
 * Returns the CRD with updated accepted names and conditions, preserving conditions set by other writers. Rejects names
 * already in use by another CRD in the group. `now` is an RFC 3339 timestamp.
 */
export function withDefinitionStatus(
  definition: CustomResourceDefinition,
  others: Iterable<CustomResourceDefinition>,
  now: string,
): CustomResourceDefinition {
  const { metadata, spec, status = {} } = definition;
  const { accepted, problem } = acceptNames(definition, others);
  const wasEstablished = isConditionTrue(status, "Established");
  const named =
    problem === undefined
      ? { type: "NamesAccepted", status: "True", reason: "NoConflicts", message: "no conflicts found" }
      : { type: "NamesAccepted", status: "False", ...problem };
  const established =
    problem === undefined || wasEstablished
      ? { reason: "InitialNamesAccepted", message: "the initial names have been accepted", status: "True" }
      : { reason: "NotAccepted", message: "not all names are accepted", status: "False" };
  const wanted = [
    named,
    { type: "Established", ...established },
    ...(metadata.deletionTimestamp === undefined ? [] : [TERMINATING]),
  ];
  const conditions = wanted.map((condition): CustomResourceDefinitionCondition => {
    const before = findCondition(status, condition.type);
    const since = before?.status === condition.status ? before.lastTransitionTime : undefined;
    return { ...condition, lastTransitionTime: since ?? now };
  });
  const own = new Set(conditions.map(({ type }) => type));
  const foreign = (status.conditions ?? []).filter(({ type }) => !own.has(type) && type !== TERMINATING.type);
  const storage = spec.versions.find((version) => version.storage)?.name;
  const stored = status.storedVersions ?? [];
  const storedVersions = storage === undefined || stored.includes(storage) ? stored : [...stored, storage];
  return {
    ...definition,
    status: { ...status, acceptedNames: accepted, conditions: [...conditions, ...foreign], storedVersions },
  };
}

/** Returns the names to accept and the first naming conflict with another CRD in the group. */
function acceptNames(
  { metadata, spec, status }: CustomResourceDefinition,
  others: Iterable<CustomResourceDefinition>,
): { accepted: CustomResourceDefinitionNames; problem?: { reason: string; message: string } } {
  const resources = new Set<string>();
  const kinds = new Set<string>();
  for (const other of others) {
    if (other.spec.group !== spec.group || other.metadata.name === metadata.name) continue;
    const { plural, singular, shortNames = [], kind, listKind } = other.status?.acceptedNames ?? {};
    for (const name of [plural, singular, ...shortNames]) if (name) resources.add(name);
    for (const name of [kind, listKind]) if (name) kinds.add(name);
  }
  const { names } = spec;
  const before = status?.acceptedNames;
  const conflicts: [reason: string, message: string][] = [];
  const check = (taken: ReadonlySet<string>, field: string, name: string | undefined): boolean => {
    if (name === undefined || !taken.has(name)) return true;
    conflicts.push([`${field}Conflict`, `${JSON.stringify(name)} is already in use`]);
    return false;
  };
  const areShortFree = (names.shortNames ?? []).map((name) => check(resources, "ShortNames", name)).every(Boolean);
  const plural = check(resources, "Plural", names.plural);
  const singular = check(resources, "Singular", names.singular);
  const kind = check(kinds, "Kind", names.kind);
  const listKind = check(kinds, "ListKind", names.listKind);
  const accepted: CustomResourceDefinitionNames = {
    plural: plural ? names.plural : (before?.plural ?? ""),
    kind: kind ? names.kind : (before?.kind ?? ""),
    ...defined("singular", singular ? names.singular : before?.singular),
    ...defined("shortNames", areShortFree ? names.shortNames : before?.shortNames),
    ...defined("listKind", listKind ? names.listKind : before?.listKind),
    ...defined("categories", names.categories),
  };
  const [reason, message] = conflicts[0] ?? [];
  return reason === undefined ? { accepted } : { accepted, problem: { reason, message: message! } };
}

function defined<K extends string, V>(key: K, value: V | undefined): { [key in K]?: V } {
  return (value === undefined ? {} : { [key]: value }) as { [key in K]?: V };
}

/** Returns a copy of the CRD with the Terminating condition set. */
export function withTerminating(definition: CustomResourceDefinition, now: string): CustomResourceDefinition {
  const { status } = definition;
  const others = (status?.conditions ?? []).filter(({ type }) => type !== "Terminating");
  return { ...definition, status: { ...status, conditions: [...others, { ...TERMINATING, lastTransitionTime: now }] } };
}
