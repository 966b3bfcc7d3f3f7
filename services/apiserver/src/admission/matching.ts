import {
  CONVERTED_RESOURCES,
  type KubeObject,
  type LabelSelector,
  type NamedRuleWithOperations,
  type Resource,
  labelSelectorMatches,
} from "@trireme/api";

export type Operation = "CREATE" | "UPDATE" | "DELETE" | "CONNECT";

/** The request attributes that admission rules are matched against. */
export interface Matched {
  readonly operation: Operation;
  /** The resource in its storage version. */
  readonly resource: Resource;
  readonly subresource: string | undefined;
  readonly object: KubeObject | undefined;
  readonly old: KubeObject | undefined;
}

/** The fields of webhooks and admission policies that select requests. */
export interface Selection {
  readonly matchPolicy?: string;
  readonly rules?: readonly NamedRuleWithOperations[];
  readonly namespaceSelector?: LabelSelector;
  readonly objectSelector?: LabelSelector;
}

/**
 * Returns the API version in which the object is sent or evaluated, or undefined if no rule matches. With matchPolicy
 * Equivalent, a rule may name any version of the resource. With Exact, it must name the storage version, because
 * requests are converted to that version before admission.
 */
export function matchedVersion({ matchPolicy, rules = [] }: Selection, request: Matched): Resource | undefined {
  const { resource } = request;
  const others =
    resource.custom?.versions ?? CONVERTED_RESOURCES.filter(({ conversion }) => conversion?.stored === resource);
  const versions = matchPolicy === "Exact" ? [resource] : [resource, ...others];
  return versions.find((version) => rules.some((rule) => ruleMatches(rule, request, version)));
}

function ruleMatches(
  rule: NamedRuleWithOperations,
  { operation, subresource = "", object, old }: Matched,
  version: Resource,
): boolean {
  const { operations = [], apiGroups = [], apiVersions = [], resources = [], resourceNames = [], scope = "*" } = rule;
  return (
    includes(operations, operation) &&
    includes(apiGroups, version.group) &&
    includes(apiVersions, version.version) &&
    (scope === "*" || (scope === "Namespaced") === version.namespaced) &&
    (resourceNames.length === 0 || resourceNames.includes((object ?? old)!.metadata.name!)) &&
    resources.some((one) => {
      const [name, sub = ""] = one.split("/");
      return (name === "*" || name === version.resource) && (sub === "*" || sub === subresource);
    })
  );
}

function includes(values: readonly string[], wanted: string): boolean {
  return values.includes("*") || values.includes(wanted);
}

/** Whether the selectors match. `namespace` is the object's Namespace, or undefined for cluster-scoped objects. */
export function selectorsMatch(
  { namespaceSelector = {}, objectSelector = {} }: Selection,
  { object, old }: Matched,
  namespace: KubeObject | undefined,
): boolean {
  if (namespace !== undefined && !labelSelectorMatches(namespaceSelector, namespace.metadata.labels)) return false;
  // Match either the old or the new object's labels, as in Kubernetes.
  return [object, old].some((one) => one !== undefined && labelSelectorMatches(objectSelector, one.metadata.labels));
}
