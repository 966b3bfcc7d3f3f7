import {
  LocalSubjectAccessReview,
  NonResourceAttributes,
  NonResourceRule,
  ResourceAttributes,
  ResourceRule,
  SelfSubjectAccessReview,
  SelfSubjectAccessReviewSpec,
  SelfSubjectReview,
  SelfSubjectReviewStatus,
  SelfSubjectRulesReview,
  SelfSubjectRulesReviewSpec,
  SubjectAccessReview,
  SubjectAccessReviewSpec,
  SubjectAccessReviewStatus,
  SubjectRulesReviewStatus,
  TokenReview,
  TokenReviewSpec,
  TokenReviewStatus,
  UserInfo,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const ACCESS_REVIEW = { spec: "The action to check.", status: "Result of the check." };

const ACTION = {
  resourceAttributes: "Action on a resource. Exclusive with nonResourceAttributes.",
  nonResourceAttributes: "Action on a non-resource URL. Exclusive with resourceAttributes.",
};

export const AUTHORIZATION_TEXTS: readonly Text[] = [
  text(SelfSubjectReview, "Returns the identity of the caller. Not stored.", { status: "Identity of the caller." }),
  text(SelfSubjectReviewStatus, "Identity of the caller.", { userInfo: "Name and groups of the caller." }),
  text(UserInfo, "An authenticated user.", {
    username: "User name: the common name of a client certificate, or system:serviceaccount:<namespace>:<name>.",
    uid: "UID of a ServiceAccount. Distinguishes it from deleted ones with the same name.",
    groups: "Groups: organizations of a client certificate or groups of ServiceAccounts, and system:authenticated.",
    extra: "Further attributes of the credential, such as the pod that a token is bound to.",
  }),
  text(SelfSubjectAccessReview, "Checks whether the caller may perform an action. Not stored.", ACCESS_REVIEW),
  text(SelfSubjectAccessReviewSpec, "The action to check.", ACTION),
  text(ResourceAttributes, "An action on a resource.", {
    namespace: "Namespace of the action. Empty for all namespaces and for cluster-scoped resources.",
    verb: "Verb such as get, list, watch, create, update, patch, delete or deletecollection. * means all verbs.",
    group: "API group of the resource. * means all groups.",
    version: "API version of the resource. Ignored.",
    resource: "Plural name of the resource, such as pods. * means all resources.",
    subresource: "Subresource, such as log.",
    name: "Name of the object. Empty for all objects.",
    fieldSelector: "Ignored, since permissions do not depend on selectors.",
    labelSelector: "Ignored, since permissions do not depend on selectors.",
  }),
  text(NonResourceAttributes, "An action on a non-resource URL.", {
    path: "URL path.",
    verb: "HTTP verb, such as get.",
  }),
  text(SubjectAccessReviewStatus, "Result of an access check.", {
    allowed: "Whether the action is allowed.",
    reason: "Reason for the result.",
    denied: "Never set: RBAC has no rules that deny.",
    evaluationError: "Error during the check.",
  }),
  text(SelfSubjectRulesReview, "Lists the permissions of the caller in a namespace. Not stored.", {
    spec: "The namespace to check.",
    status: "Permissions of the caller.",
  }),
  text(SelfSubjectRulesReviewSpec, "The namespace to check.", { namespace: "Name of the namespace." }),
  text(SubjectRulesReviewStatus, "Permissions in a namespace.", {
    resourceRules: "Allowed actions on resources.",
    nonResourceRules: "Allowed actions on non-resource URLs.",
    incomplete: "Whether the lists are incomplete.",
    evaluationError: "Reason why the lists are incomplete.",
  }),
  text(ResourceRule, "Allowed actions on resources.", {
    verbs: "Allowed verbs. * means all verbs.",
    apiGroups: "API groups of the resources. * means all groups.",
    resources: "Names of the resources. * means all resources.",
    resourceNames: "Names of the objects. Empty for all objects.",
  }),
  text(NonResourceRule, "Allowed actions on non-resource URLs.", {
    verbs: "Allowed verbs. * means all verbs.",
    nonResourceURLs: "URL paths. May end in *.",
  }),
  text(SubjectAccessReview, "Checks whether a user may perform an action. Not stored.", ACCESS_REVIEW),
  text(
    LocalSubjectAccessReview,
    "Checks whether a user may perform an action in one namespace. Not stored.",
    ACCESS_REVIEW,
  ),
  text(SubjectAccessReviewSpec, "The user and the action to check.", {
    ...ACTION,
    user: "Name of the user.",
    groups: "Groups of the user.",
    extra: "Further attributes of the user. No authorizer reads them.",
    uid: "UID of the user.",
  }),
  text(TokenReview, "Authenticates a token. Not stored.", { spec: "The token.", status: "Identity of the token." }),
  text(TokenReviewSpec, "The token to authenticate.", {
    token: "The token.",
    audiences: "Accepted audiences of the token. Default: the API server.",
  }),
  text(TokenReviewStatus, "Identity of a token.", {
    authenticated: "Whether the token is valid.",
    user: "User of the token.",
    audiences: "Audiences for which the token is valid.",
    error: "Reason why the token is invalid.",
  }),
];
