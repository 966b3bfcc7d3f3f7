import {
  AggregationRule,
  BoundObjectReference,
  ClusterRole,
  ClusterRoleBinding,
  PolicyRule,
  Role,
  RoleBinding,
  RoleRef,
  Subject,
  TokenRequest,
  TokenRequestSpec,
  TokenRequestStatus,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const ROLE_REF = "Role to grant. Immutable: to change it, delete and recreate the binding.";

export const ACCESS_TEXTS: readonly Text[] = [
  text(Role, "Permissions in one namespace. RoleBindings grant them to subjects.", {
    rules: "Permissions of the role.",
  }),
  text(ClusterRole, "Permissions that bindings grant in one namespace or in the whole cluster.", {
    rules: "Permissions of the role.",
    aggregationRule: "Selects other ClusterRoles. A controller replaces the rules of this role with theirs.",
  }),
  text(PolicyRule, "Allowed verbs on resources or on non-resource URLs. Requests that no rule allows are forbidden.", {
    verbs: "Allowed verbs, such as get, list, watch, create, update, patch and delete. * allows all verbs.",
    apiGroups: 'API groups of the resources. "" is the core group, * matches all groups.',
    resources: "Resources such as pods or pods/log. * matches all resources, */scale the subresource of all resources.",
    resourceNames: "Restricts the rule to objects with these names. Does not apply to create.",
    nonResourceURLs: "URL paths such as /healthz. May end in *. Only for ClusterRoles with a ClusterRoleBinding.",
  }),
  text(AggregationRule, "Selects the ClusterRoles whose rules are combined.", {
    clusterRoleSelectors: "Label selectors. A ClusterRole is included if one of them matches.",
  }),
  text(RoleBinding, "Grants a role to subjects in one namespace.", {
    subjects: "Users, groups and ServiceAccounts that get the role.",
    roleRef: ROLE_REF,
  }),
  text(ClusterRoleBinding, "Grants a ClusterRole to subjects in the whole cluster.", {
    subjects: "Users, groups and ServiceAccounts that get the role.",
    roleRef: ROLE_REF,
  }),
  text(RoleRef, "Reference to a role.", {
    apiGroup: "API group of the role: rbac.authorization.k8s.io.",
    kind: "Role (in the namespace of the binding) or ClusterRole.",
    name: "Name of the role.",
  }),
  text(Subject, "User, group or ServiceAccount that gets a role.", {
    kind: "User, Group or ServiceAccount.",
    apiGroup: 'rbac.authorization.k8s.io for users and groups, "" for ServiceAccounts.',
    name: "Name of the subject.",
    namespace: "Namespace of a ServiceAccount.",
  }),
  text(TokenRequest, "Requests a token of a ServiceAccount.", { status: "The issued token." }),
  text(TokenRequestSpec, "Properties of the requested token.", {
    audiences: "Recipients that accept the token. Default: the API server.",
    expirationSeconds: "Requested lifetime in seconds, at least 600. Default: 3600.",
    boundObjectRef: "Object to which the token is bound. The token becomes invalid when the object is deleted.",
  }),
  text(BoundObjectReference, "Object to which a token is bound.", {
    kind: "Pod, Secret or Node.",
    apiVersion: "API version of the object: v1.",
    name: "Name of the object.",
    uid: "UID of the object.",
  }),
  text(TokenRequestStatus, "An issued token.", {
    token: "The token. It is not stored and cannot be read again.",
    expirationTimestamp: "Time at which the token expires.",
  }),
];
