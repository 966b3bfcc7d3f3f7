import { behavior } from "../../behavior/behavior.ts";
import { AGE, CREATED_AT, NAME, printer, text, wide } from "../../behavior/column.ts";
import { validateSelector } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { jsonEqual } from "../../values/json.ts";
import { dnsSubdomainProblems, pathSegmentProblems } from "../../values/names.ts";
import { CLUSTERROLEBINDINGS, CLUSTERROLES, ROLEBINDINGS, ROLES } from "./resources.ts";
import type { ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, Subject } from "./schema.ts";

const GROUP = "rbac.authorization.k8s.io";

function defaultBinding({ roleRef, subjects }: RoleBinding | ClusterRoleBinding): void {
  if (roleRef && !roleRef.apiGroup) roleRef.apiGroup = GROUP;
  for (const subject of subjects ?? []) {
    if (!subject.apiGroup && (subject.kind === "User" || subject.kind === "Group")) subject.apiGroup = GROUP;
  }
}

function validateRole({ rules = [] }: Role, problems: Problems): void {
  for (const [index, rule] of rules.entries()) validateRule(rule, `rules[${index}]`, true, problems);
}

function validateClusterRole({ rules = [], aggregationRule }: ClusterRole, problems: Problems): void {
  for (const [index, rule] of rules.entries()) validateRule(rule, `rules[${index}]`, false, problems);
  if (aggregationRule === undefined) return;
  const selectors = aggregationRule.clusterRoleSelectors ?? [];
  const path = "aggregationRule.clusterRoleSelectors";
  if (selectors.length === 0) {
    problems.required(path, "at least one clusterRoleSelector required if aggregationRule is non-nil");
  }
  for (const [index, selector] of selectors.entries()) validateSelector(selector, `${path}[${index}]`, problems);
}

function validateRule(rule: PolicyRule, path: string, isNamespaced: boolean, problems: Problems): void {
  const { verbs, apiGroups = [], resources = [], resourceNames = [], nonResourceURLs = [] } = rule;
  if ((verbs ?? []).length === 0) problems.required(`${path}.verbs`, "verbs must contain at least one value");
  if (nonResourceURLs.length > 0) {
    const at = `${path}.nonResourceURLs`;
    if (isNamespaced) problems.invalid(at, nonResourceURLs, "namespaced rules cannot apply to non-resource URLs");
    if (apiGroups.length > 0 || resources.length > 0 || resourceNames.length > 0) {
      problems.invalid(at, nonResourceURLs, "rules cannot apply to both regular resources and non-resource URLs");
    }
    return;
  }
  if (apiGroups.length === 0)
    problems.required(`${path}.apiGroups`, "resource rules must supply at least one api group");
  if (resources.length === 0)
    problems.required(`${path}.resources`, "resource rules must supply at least one resource");
}

/** Validates a RoleBinding or ClusterRoleBinding. The latter cannot refer to Roles. */
function validateBinding(
  { metadata, roleRef, subjects = [] }: RoleBinding | ClusterRoleBinding,
  problems: Problems,
): void {
  if (roleRef !== undefined) {
    if (roleRef.apiGroup !== GROUP) problems.notSupported("roleRef.apiGroup", roleRef.apiGroup, [GROUP]);
    const kinds = metadata.namespace === undefined ? ["ClusterRole"] : ["Role", "ClusterRole"];
    if (!kinds.includes(roleRef.kind)) problems.notSupported("roleRef.kind", roleRef.kind, kinds);
    if (roleRef.name) problems.each("roleRef.name", roleRef.name, pathSegmentProblems(roleRef.name));
  }
  for (const [index, subject] of subjects.entries()) {
    validateSubject(subject, `subjects[${index}]`, metadata.namespace !== undefined, problems);
  }
}

function validateSubject(
  { kind, apiGroup = "", name, namespace }: Subject,
  path: string,
  isNamespaced: boolean,
  problems: Problems,
): void {
  switch (kind) {
    case "ServiceAccount":
      if (name) problems.each(`${path}.name`, name, dnsSubdomainProblems(name));
      if (apiGroup !== "") problems.notSupported(`${path}.apiGroup`, apiGroup, [""]);
      // In a RoleBinding, the subject's namespace defaults to the binding's namespace.
      if (!namespace && !isNamespaced) problems.required(`${path}.namespace`);
      return;
    case "User":
    case "Group":
      if (apiGroup !== GROUP) problems.notSupported(`${path}.apiGroup`, apiGroup, [GROUP]);
      return;
    default:
      problems.notSupported(`${path}.kind`, kind, ["ServiceAccount", "User", "Group"]);
  }
}

/** Rejects changes to `roleRef`. Otherwise permission to update a binding would allow granting a different role. */
function validateBindingUpdate(
  { roleRef }: RoleBinding | ClusterRoleBinding,
  { roleRef: old }: RoleBinding | ClusterRoleBinding,
  problems: Problems,
): void {
  if (!jsonEqual(roleRef ?? null, old ?? null)) problems.invalid("roleRef", roleRef, "cannot change roleRef");
}

type Binding = RoleBinding | ClusterRoleBinding;

const rolePrinter = printer<Role | ClusterRole>([NAME, CREATED_AT]);

const subjectsOf =
  (kind: string, name: (of: Subject) => string) =>
  ({ subjects = [] }: Binding): string =>
    subjects
      .filter((subject) => subject.kind === kind)
      .map(name)
      .join(", ");

const roleBindingPrinter = printer<Binding>([
  NAME,
  text("Role", "Role of the binding.", ({ roleRef }: Binding) => `${roleRef.kind}/${roleRef.name}`),
  AGE,
  wide(
    text(
      "Users",
      "Users of the binding.",
      subjectsOf("User", ({ name }) => name),
    ),
  ),
  wide(
    text(
      "Groups",
      "Groups of the binding.",
      subjectsOf("Group", ({ name }) => name),
    ),
  ),
  wide(
    text(
      "ServiceAccounts",
      "ServiceAccounts of the binding.",
      subjectsOf("ServiceAccount", ({ namespace, name }) => `${namespace ?? ""}/${name}`),
    ),
  ),
]);

export const RBAC_BEHAVIORS = [
  behavior(ROLES, { validate: validateRole, printer: rolePrinter }),
  behavior(ROLEBINDINGS, {
    defaults: defaultBinding,
    validate: validateBinding,
    validateUpdate: validateBindingUpdate,
    printer: roleBindingPrinter,
  }),
  behavior(CLUSTERROLES, { validate: validateClusterRole, printer: rolePrinter }),
  behavior(CLUSTERROLEBINDINGS, {
    defaults: defaultBinding,
    validate: validateBinding,
    validateUpdate: validateBindingUpdate,
    printer: roleBindingPrinter,
  }),
];
