/**
 * Default roles and bindings: Kubernetes' own (`plugin/pkg/auth/authorizer/rbac/bootstrappolicy`) for the supported
 * kinds, and minimal roles for each component.
 */
import {
  type ClusterRole,
  type ClusterRoleBinding,
  type PolicyRule,
  type Role,
  type RoleBinding,
  type Subject,
  aggregatedRules,
} from "@trireme/api";
import { EMPTY_RESOURCES_PATH } from "@trireme/client";
import {
  CLUSTER_PATH,
  CONTROLLER_ACCOUNTS,
  IMAGES_RESOURCE,
  SETTINGS_CONFIGMAP,
  USERS_NAMESPACE,
} from "@trireme/contracts";
import { DELEGATED_AUTH_RULES, NODE_RULES } from "../auth/node/node-authorizer.ts";
import { READ_VERBS, ruleFor } from "../auth/rbac/rules.ts";
import {
  CONTROLLER_RULES,
  MACHINE_REMOVAL_RULES,
  OWN_SERVICES_ACCOUNTS,
  OWN_SERVICES_RULES,
  controllerRole,
} from "./controller-roles.ts";

const GROUP = "rbac.authorization.k8s.io";
const LABELS = { "kubernetes.io/bootstrapping": "rbac-defaults" };
/** Annotation that, when "false", opts a default role or binding out of reconciliation. */
export const AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate";

const WRITE = "create delete deletecollection patch update";
const READ_WRITE = "create delete deletecollection get list patch update watch";
const CORE = "";
const KUBE_SYSTEM = "kube-system";

export interface DefaultPolicy {
  readonly clusterRoles: readonly ClusterRole[];
  readonly clusterRoleBindings: readonly ClusterRoleBinding[];
  readonly roles: readonly Role[];
  readonly roleBindings: readonly RoleBinding[];
}

function paths(...nonResourceURLs: string[]): PolicyRule {
  return { verbs: ["get"], nonResourceURLs };
}

function clusterRole(name: string, rules: readonly PolicyRule[], labels: Record<string, string> = {}): ClusterRole {
  return {
    metadata: { name, labels: { ...LABELS, ...labels }, annotations: { [AUTOUPDATE]: "true" } },
    rules: [...rules],
  };
}

function aggregateTo(role: string): Record<string, string> {
  return { [`${GROUP}/aggregate-to-${role}`]: "true" };
}

/** Returns a user-facing ClusterRole that aggregates the roles labeled `aggregate-to-<name>`. */
function aggregated(name: string, labels: Record<string, string>): ClusterRole {
  const { metadata } = clusterRole(name, [], labels);
  return { metadata, aggregationRule: { clusterRoleSelectors: [{ matchLabels: aggregateTo(name) }] } };
}

const withStatus = (...resources: string[]): string[] => resources.flatMap((one) => [one, `${one}/status`]);

const VIEW: readonly PolicyRule[] = [
  ruleFor(
    READ_VERBS,
    CORE,
    "configmaps",
    "endpoints",
    ...withStatus("persistentvolumeclaims"),
    "pods",
    "replicationcontrollers",
    "replicationcontrollers/scale",
    "serviceaccounts",
    ...withStatus("services"),
  ),
  ruleFor(
    READ_VERBS,
    CORE,
    "bindings",
    "events",
    "limitranges",
    "namespaces/status",
    "pods/log",
    "pods/status",
    "replicationcontrollers/status",
    ...withStatus("resourcequotas"),
  ),
  ruleFor(READ_VERBS, CORE, "namespaces"),
  ruleFor(READ_VERBS, "events.k8s.io", "events"),
  ruleFor(READ_VERBS, "resource.k8s.io", ...withStatus("resourceclaims"), "resourceclaimtemplates"),
  ruleFor(READ_VERBS, "discovery.k8s.io", "endpointslices"),
  ruleFor(
    READ_VERBS,
    "apps",
    "controllerrevisions",
    ...withStatus("daemonsets"),
    ...withStatus("deployments"),
    "deployments/scale",
    ...withStatus("replicasets"),
    "replicasets/scale",
    ...withStatus("statefulsets"),
    "statefulsets/scale",
  ),
  ruleFor(READ_VERBS, "autoscaling", ...withStatus("horizontalpodautoscalers")),
  ruleFor(READ_VERBS, "batch", ...withStatus("cronjobs", "jobs")),
  ruleFor(READ_VERBS, "policy", ...withStatus("poddisruptionbudgets")),
  ruleFor(READ_VERBS, "networking.k8s.io", ...withStatus("ingresses"), "networkpolicies"),
  ruleFor(
    READ_VERBS,
    "trireme.dev",
    "healthreports",
    ...withStatus("notificationchannels", "projectbackups", "projectclones", "projectrestores", "projects"),
  ),
];

const EDIT: readonly PolicyRule[] = [
  ruleFor(READ_VERBS, CORE, "pods/attach", "pods/exec", "pods/portforward", "pods/proxy", "secrets", "services/proxy"),
  ruleFor("impersonate", CORE, "serviceaccounts"),
  ruleFor(WRITE, CORE, "pods", "pods/attach", "pods/exec", "pods/portforward", "pods/proxy"),
  ruleFor("create", CORE, "pods/eviction"),
  ruleFor(
    WRITE,
    CORE,
    "configmaps",
    "events",
    "persistentvolumeclaims",
    "replicationcontrollers",
    "replicationcontrollers/scale",
    "secrets",
    "serviceaccounts",
    "services",
    "services/proxy",
  ),
  ruleFor("create", CORE, "serviceaccounts/token"),
  ruleFor(WRITE, "events.k8s.io", "events"),
  ruleFor(WRITE, "resource.k8s.io", "resourceclaims", "resourceclaimtemplates"),
  ruleFor(
    WRITE,
    "apps",
    "daemonsets",
    "deployments",
    "deployments/rollback",
    "deployments/scale",
    "replicasets",
    "replicasets/scale",
    "statefulsets",
    "statefulsets/scale",
  ),
  ruleFor(WRITE, "autoscaling", "horizontalpodautoscalers"),
  ruleFor(WRITE, "batch", "cronjobs", "jobs"),
  ruleFor(WRITE, "policy", "poddisruptionbudgets"),
  ruleFor(WRITE, "networking.k8s.io", "ingresses", "networkpolicies"),
  ruleFor(WRITE, "trireme.dev", "notificationchannels"),
  ruleFor(READ_WRITE, "coordination.k8s.io", "leases"),
  ruleFor(WRITE, "trireme.dev", "projects"),
  ruleFor(WRITE, "trireme.dev", "projectbackups", "projectclones", "projectrestores"),
  ruleFor("create delete get list", IMAGES_RESOURCE.group, IMAGES_RESOURCE.resource),
];

const ADMIN: readonly PolicyRule[] = [
  ruleFor("create", "authorization.k8s.io", "localsubjectaccessreviews"),
  ruleFor(READ_WRITE, GROUP, "roles", "rolebindings"),
];

const HEALTH = ["/healthz", "/livez", "/readyz"];
const VERSION = ["/version", "/version/"];

const USER_ROLES: readonly ClusterRole[] = [
  clusterRole("cluster-admin", [ruleFor("*", "*", "*"), { verbs: ["*"], nonResourceURLs: ["*"] }]),
  aggregated("admin", {}),
  aggregated("edit", aggregateTo("admin")),
  aggregated("view", aggregateTo("edit")),
  clusterRole("system:aggregate-to-admin", ADMIN, aggregateTo("admin")),
  clusterRole("system:aggregate-to-edit", EDIT, aggregateTo("edit")),
  clusterRole("system:aggregate-to-view", VIEW, aggregateTo("view")),
  // Not `system:aggregated-metrics-reader`, which belongs to the manifest of metrics-server.
  clusterRole("trireme:metrics-reader", [ruleFor(READ_VERBS, "metrics.k8s.io", "nodes", "pods")], {
    ...aggregateTo("admin"),
    ...aggregateTo("edit"),
    ...aggregateTo("view"),
  }),
  clusterRole("system:basic-user", [
    ruleFor("create", "authorization.k8s.io", "selfsubjectaccessreviews", "selfsubjectrulesreviews"),
    ruleFor("create", "authentication.k8s.io", "selfsubjectreviews"),
  ]),
  // An apply chooses the access mode of a claim by its class.
  clusterRole("trireme:storage-class-viewer", [ruleFor(READ_VERBS, "storage.k8s.io", "storageclasses")]),
  // A HealthReport is current only while the controllers have a leader.
  clusterRole("trireme:health-viewer", [
    { ...ruleFor("get", CORE, "componentstatuses"), resourceNames: ["controller-manager"] },
  ]),
  clusterRole("system:discovery", [
    paths("/api", "/api/*", "/apis", "/apis/*", ...HEALTH, "/openapi", "/openapi/*", ...VERSION),
  ]),
  clusterRole("system:public-info-viewer", [paths(...HEALTH, ...VERSION)]),
  clusterRole("system:monitoring", [
    paths(...HEALTH, ...HEALTH.map((path) => `${path}/*`), "/metrics", "/metrics/*"),
    paths(CLUSTER_PATH),
  ]),
  clusterRole("system:auth-delegator", DELEGATED_AUTH_RULES),
  ...["kube-apiserver-client", "kube-apiserver-client-kubelet", "kubelet-serving", "legacy-unknown"].map((signer) =>
    clusterRole(`system:certificates.k8s.io:${signer}-approver`, [
      { ...ruleFor("approve", "certificates.k8s.io", "signers"), resourceNames: [`kubernetes.io/${signer}`] },
    ]),
  ),
  clusterRole("system:service-account-issuer-discovery", [
    paths("/.well-known/openid-configuration", "/openid/v1/jwks"),
  ]),
];

const EVENTS = ruleFor("create patch update", CORE, "events");
const LEASES = "coordination.k8s.io";

const EVENTS_OF_BOTH_GROUPS = { ...EVENTS, apiGroups: [CORE, "events.k8s.io"] };
const CSRS = ["certificates.k8s.io", "certificatesigningrequests"] as const;

/** Roles that no component of Trireme uses. The manifests of add-ons bind to them. */
const ADD_ON_ROLES: readonly ClusterRole[] = [
  ...["nodeclient", "selfnodeclient"].map((kind) =>
    clusterRole(`system:${CSRS.join(":")}:${kind}`, [ruleFor("create", CSRS[0], `${CSRS[1]}/${kind}`)]),
  ),
  clusterRole("system:heapster", [ruleFor(READ_VERBS, CORE, "events", "namespaces", "nodes", "pods")]),
  clusterRole("system:kube-aggregator", [ruleFor(READ_VERBS, CORE, "endpoints", "services")]),
  clusterRole("system:kube-dns", [ruleFor("list watch", CORE, "endpoints", "services")]),
  clusterRole("system:kubelet-api-admin", [
    ruleFor(`${READ_VERBS} proxy`, CORE, "nodes"),
    ruleFor(
      "*",
      CORE,
      ...["configz", "healthz", "log", "metrics", "pods", "proxy", "stats"].map((one) => `nodes/${one}`),
    ),
  ]),
  clusterRole("system:node-bootstrapper", [ruleFor(`create ${READ_VERBS}`, ...CSRS)]),
  clusterRole("system:node-problem-detector", [
    ruleFor("get", CORE, "nodes"),
    ruleFor("patch", CORE, "nodes/status"),
    EVENTS_OF_BOTH_GROUPS,
  ]),
  clusterRole("system:node-proxier", [
    ruleFor("list watch", CORE, "endpoints", "services"),
    ruleFor(READ_VERBS, CORE, "nodes"),
    ruleFor("list watch", "networking.k8s.io", "servicecidrs"),
    ruleFor("list watch", "discovery.k8s.io", "endpointslices"),
    EVENTS_OF_BOTH_GROUPS,
  ]),
  clusterRole("system:persistent-volume-provisioner", [
    ruleFor(`create delete ${READ_VERBS}`, CORE, "persistentvolumes"),
    ruleFor(`${READ_VERBS} update`, CORE, "persistentvolumeclaims"),
    ruleFor(READ_VERBS, "storage.k8s.io", "storageclasses"),
    ruleFor("watch", CORE, "events"),
    EVENTS_OF_BOTH_GROUPS,
  ]),
];

const COMPONENT_ROLES: readonly ClusterRole[] = [
  clusterRole("system:node", NODE_RULES),
  clusterRole("system:kube-scheduler", [
    // To discover the servers.
    ruleFor("get", "discovery.k8s.io", "endpointslices"),
    ruleFor(READ_VERBS, CORE, "namespaces", "nodes", "pods", "services"),
    ruleFor(READ_VERBS, "storage.k8s.io", "csidrivers", "csinodes", "csistoragecapacities"),
    ruleFor("create", CORE, "bindings", "pods/binding"),
    ruleFor("patch", CORE, "pods/status"),
    // For preemption.
    ruleFor("delete", CORE, "pods"),
    ruleFor(READ_VERBS, "policy", "poddisruptionbudgets"),
    ruleFor(READ_VERBS, "apps", "replicasets"),
    ruleFor(READ_VERBS, "autoscaling", "horizontalpodautoscalers"),
    EVENTS_OF_BOTH_GROUPS,
    // Only kube-scheduler, which runs with this role as a second scheduler, needs these.
    ruleFor("create", LEASES, "leases"),
    { ...ruleFor(`${READ_VERBS} update`, LEASES, "leases"), resourceNames: ["kube-scheduler"] },
    ruleFor(READ_VERBS, CORE, "replicationcontrollers"),
    ruleFor(READ_VERBS, "apps", "statefulsets"),
    ruleFor(READ_VERBS, "storage.k8s.io", "volumeattachments"),
    ruleFor(READ_VERBS, "resource.k8s.io", "deviceclasses", "resourceclaims", "resourceslices"),
  ]),
  clusterRole("system:volume-scheduler", [
    ruleFor(READ_VERBS, CORE, "persistentvolumes"),
    // Only kube-scheduler uses `update`.
    ruleFor(`${READ_VERBS} patch update`, CORE, "persistentvolumeclaims"),
    ruleFor(READ_VERBS, "storage.k8s.io", "storageclasses"),
  ]),
  // For shared informers and events. Each controller acts as its own ServiceAccount (controller-roles.ts).
  clusterRole("system:kube-controller-manager", [
    ruleFor("list watch", "*", "*"),
    ruleFor("impersonate", CORE, "users/projects"),
    paths(EMPTY_RESOURCES_PATH),
    ruleFor("get", "discovery.k8s.io", "endpointslices"),
    EVENTS,
  ]),
  ...CONTROLLER_RULES.map(([account, rules]) => clusterRole(controllerRole(account), rules)),
  clusterRole("system:trireme-dns", [
    ruleFor("list watch", CORE, "namespaces"),
    ruleFor(READ_VERBS, CORE, "services"),
    ruleFor(READ_VERBS, "discovery.k8s.io", "endpointslices"),
    { ...ruleFor(READ_VERBS, CORE, "configmaps"), resourceNames: [SETTINGS_CONFIGMAP.name] },
    ...DELEGATED_AUTH_RULES,
  ]),
  clusterRole("system:trireme-balancer", [
    ruleFor(READ_VERBS, CORE, "nodes", "services"),
    ruleFor(READ_VERBS, "discovery.k8s.io", "endpointslices"),
  ]),
];

function bindingOf(role: string, ...subjects: Subject[]): ClusterRoleBinding {
  return {
    metadata: { name: role, labels: LABELS, annotations: { [AUTOUPDATE]: "true" } },
    roleRef: { apiGroup: GROUP, kind: "ClusterRole", name: role },
    subjects,
  };
}

const group = (name: string): Subject => ({ apiGroup: GROUP, kind: "Group", name });
const user = (name: string): Subject => ({ apiGroup: GROUP, kind: "User", name });

const accountOf = (name: string): Subject => ({ kind: "ServiceAccount", namespace: KUBE_SYSTEM, name });

const AUTHENTICATED = group("system:authenticated");

const BINDINGS: readonly ClusterRoleBinding[] = [
  bindingOf("cluster-admin", group("system:masters")),
  bindingOf("system:basic-user", AUTHENTICATED),
  bindingOf("trireme:storage-class-viewer", group(`system:serviceaccounts:${USERS_NAMESPACE}`)),
  bindingOf("trireme:health-viewer", AUTHENTICATED),
  bindingOf("system:discovery", AUTHENTICATED),
  bindingOf("system:public-info-viewer", AUTHENTICATED, group("system:unauthenticated")),
  bindingOf("system:monitoring", group("system:monitoring")),
  bindingOf("system:service-account-issuer-discovery", group("system:serviceaccounts")),
  bindingOf("system:kube-scheduler", user("system:kube-scheduler")),
  bindingOf("system:volume-scheduler", user("system:kube-scheduler")),
  bindingOf("system:kube-controller-manager", user("system:kube-controller-manager")),
  ...CONTROLLER_RULES.map(([account]) => bindingOf(controllerRole(account), accountOf(account))),
  // As in Kubernetes, this binding has no subjects: the node authorizer grants less.
  bindingOf("system:node"),
  bindingOf("system:kube-dns", accountOf("kube-dns")),
  bindingOf("system:node-proxier", user("system:kube-proxy")),
  bindingOf("system:trireme-dns", group("system:dns")),
  bindingOf("system:trireme-balancer", user("system:trireme-balancer")),
];

/** Leader election Leases and the user allowed to hold each. `lease` omits the `trireme-` prefix. */
const ELECTIONS: readonly (readonly [lease: string, user: string])[] = [
  ["scheduler", "system:kube-scheduler"],
  ["controllers", "system:kube-controller-manager"],
  ["relay", "system:trireme-relay"],
];

function systemRole(name: string, rules: PolicyRule[]): Role {
  return { metadata: { name, namespace: KUBE_SYSTEM, labels: LABELS, annotations: { [AUTOUPDATE]: "true" } }, rules };
}

function electionRole([lease]: readonly [string, string]): Role {
  return systemRole(`system::leader-locking-${lease}`, [
    ruleFor(READ_VERBS, LEASES, "leases"),
    // RBAC cannot restrict `create` by resource name. The apiserver itself restricts each Lease to its user.
    ruleFor("create", LEASES, "leases"),
    { ...ruleFor("delete patch update", LEASES, "leases"), resourceNames: [`trireme-${lease}`] },
  ]);
}

/** Roles for the leader elections of a second scheduler or controller manager. They are not bound. */
const ADD_ON_ELECTION_ROLES = ["kube-controller-manager", "kube-scheduler"].map((component) =>
  systemRole(`system::leader-locking-${component}`, [ruleFor(`create ${READ_VERBS} update`, LEASES, "leases")]),
);

/** Roles in kube-system and their subjects. */
function grantsInKubeSystem(): (readonly [Role, Subject])[] {
  const clientAuthorities = {
    ...ruleFor(READ_VERBS, CORE, "configmaps"),
    resourceNames: ["extension-apiserver-authentication"],
  };
  const streamKey = { ...ruleFor("get", LEASES, "leases"), resourceNames: ["trireme-relay"] };
  const acting = { ...ruleFor("impersonate", CORE, "serviceaccounts"), resourceNames: [...CONTROLLER_ACCOUNTS] };
  return [
    ...ELECTIONS.map((election) => [electionRole(election), user(election[1])] as const),
    // The relay's Lease holds the public key of the event streams.
    [systemRole("system::stream-key-nodes", [streamKey]), group("system:nodes")],
    [systemRole("system::stream-key-dns", [streamKey]), group("system:dns")],
    [systemRole("system::controller-accounts", [acting]), user("system:kube-controller-manager")],
    // Extension API servers bind to this role to read their authentication configuration.
    [
      systemRole("extension-apiserver-authentication-reader", [clientAuthorities]),
      user("system:kube-controller-manager"),
    ],
    [
      systemRole(controllerRole("node-recovery-controller"), [...MACHINE_REMOVAL_RULES]),
      accountOf("node-recovery-controller"),
    ],
    ...OWN_SERVICES_ACCOUNTS.map((account) => {
      return [systemRole(controllerRole(account), [...OWN_SERVICES_RULES]), accountOf(account)] as const;
    }),
  ];
}

function boundInKubeSystem([{ metadata }, subject]: readonly [Role, Subject]): RoleBinding {
  return { metadata, roleRef: { apiGroup: GROUP, kind: "Role", name: metadata.name }, subjects: [subject] };
}

/** Resolves aggregated roles, so that they are complete before the controller runs. */
function resolveAggregated(roles: readonly ClusterRole[]): ClusterRole[] {
  const done = roles.filter((role) => role.aggregationRule === undefined);
  // Order matters: `edit` aggregates `view`, and `admin` aggregates `edit`.
  for (const name of ["view", "edit", "admin"]) {
    const role = roles.find((one) => one.metadata.name === name)!;
    done.push({ ...role, rules: aggregatedRules(role, done) ?? [] });
  }
  return done;
}

/** Returns the default roles and bindings. */
export function defaultPolicy(): DefaultPolicy {
  return {
    clusterRoles: resolveAggregated([...USER_ROLES, ...ADD_ON_ROLES, ...COMPONENT_ROLES]),
    clusterRoleBindings: BINDINGS,
    roles: [...grantsInKubeSystem().map(([role]) => role), ...ADD_ON_ELECTION_ROLES],
    roleBindings: grantsInKubeSystem().map(boundInKubeSystem),
  };
}
