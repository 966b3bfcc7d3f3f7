/**
 * Permissions of each controller's ServiceAccount: Kubernetes' roles of the same names
 * (`bootstrappolicy/controller_policy.go`) with the verbs that our controllers use. `list` and `watch` are mostly
 * omitted, because the shared informers run as the controller manager.
 */
import type { PolicyRule } from "@trireme/api";
import {
  CLUSTER_PATH,
  COPIED_ROLES,
  CREDENTIALS_PATH,
  type ControllerAccount,
  INGRESS_SERVICE,
} from "@trireme/contracts";
import { PROJECT_RULES } from "../auth/project-user.ts";
import { ruleFor } from "../auth/rbac/rules.ts";

const CORE = "";

/** Lets a workload controller create, adopt and delete pods. */
const PODS_OF_OWNER = ruleFor("create delete get patch", CORE, "pods");
const REVISIONS = ruleFor("create delete get patch update", "apps", "controllerrevisions");

/** Permissions in kube-system to manage the Services and EndpointSlices of cluster components. */
export const OWN_SERVICES_RULES: readonly PolicyRule[] = [
  ruleFor("create", CORE, "services"),
  ruleFor("create update", "discovery.k8s.io", "endpointslices"),
  // The ingress Service is deleted when the last Ingress is removed.
  { ...ruleFor("delete patch", CORE, "services"), resourceNames: [INGRESS_SERVICE.name] },
];

/** Permissions in kube-system to delete the record of a machine, and to invalidate its tokens. */
export const MACHINE_REMOVAL_RULES: readonly PolicyRule[] = [
  ruleFor("delete get", CORE, "configmaps"),
  ruleFor("list patch", CORE, "secrets"),
  ruleFor("delete", "coordination.k8s.io", "leases"),
];

/** Controllers that are granted {@link OWN_SERVICES_RULES}. Most have no other permissions. */
export const OWN_SERVICES_ACCOUNTS = ["cluster-dns-controller", "ingress-controller", "monitoring-controller"] as const;

type ClusterWide = Exclude<ControllerAccount, "cluster-dns-controller" | "monitoring-controller">;

const RULES: Readonly<Record<ClusterWide, readonly PolicyRule[]>> = {
  // To store issued certificates in Secrets.
  "acme-controller": [ruleFor("create get update", CORE, "secrets")],
  "attachdetach-controller": [
    ruleFor("create delete", "storage.k8s.io", "volumeattachments"),
    ruleFor("update", CORE, "nodes/status"),
  ],
  "backup-controller": [
    ruleFor("create delete", "trireme.dev", "projectbackups"),
    ruleFor("update", "trireme.dev", "projectbackups/status"),
  ],
  // Admission rejects its writes outside of copies (admission/copies.ts).
  "clone-controller": [
    ...PROJECT_RULES,
    ruleFor("create", "trireme.dev", "projects"),
    ruleFor("create delete get", "trireme.dev", "projectclones"),
    ruleFor("update", "trireme.dev", "projectclones/status"),
    ruleFor("create delete get patch", CORE, "namespaces", "persistentvolumes"),
    ruleFor("create", CORE, "limitranges"),
    ruleFor("create list patch", "trireme.dev", "pushedimages"),
    ruleFor("create get", CORE, "pods/exec"),
    ruleFor("patch", CORE, "serviceaccounts"),
    ruleFor("create delete", "rbac.authorization.k8s.io", "rolebindings"),
    { ...ruleFor("bind", "rbac.authorization.k8s.io", "clusterroles"), resourceNames: [...COPIED_ROLES] },
  ],
  // Needed to aggregate permissions that the controller does not hold.
  "clusterrole-aggregation-controller": [
    ruleFor("escalate get patch update", "rbac.authorization.k8s.io", "clusterroles"),
  ],
  "cronjob-controller": [
    ruleFor("get", "batch", "cronjobs"),
    ruleFor("update", "batch", "cronjobs/status"),
    ruleFor("create delete get patch", "batch", "jobs"),
  ],
  "daemon-set-controller": [
    ruleFor("get", "apps", "daemonsets"),
    ruleFor("update", "apps", "daemonsets/status"),
    PODS_OF_OWNER,
    REVISIONS,
  ],
  "dependency-controller": [ruleFor("patch", CORE, "pods", "pods/status")],
  "deployment-controller": [
    ruleFor("get patch update", "apps", "deployments"),
    ruleFor("update", "apps", "deployments/status"),
    ruleFor("create delete get patch update", "apps", "replicasets"),
  ],
  "disruption-controller": [
    ruleFor("get", "policy", "poddisruptionbudgets"),
    ruleFor("update", "policy", "poddisruptionbudgets/status"),
  ],
  "endpoint-controller": [ruleFor("create delete get update", CORE, "endpoints")],
  "endpointslice-controller": [ruleFor("create delete get update", "discovery.k8s.io", "endpointslices")],
  "ephemeral-volume-controller": [ruleFor("create", CORE, "persistentvolumeclaims")],
  // The garbage collector handles every resource, including those defined later.
  "generic-garbage-collector": [ruleFor("delete get patch", "*", "*")],
  "namespace-controller": [
    ruleFor("delete deletecollection get list", "*", "*"),
    ruleFor("update", CORE, "namespaces/finalize", "namespaces/status"),
  ],
  "health-controller": [
    ruleFor("create delete update", "trireme.dev", "healthreports"),
    ruleFor("get", CORE, "pods/proxy"),
    { verbs: ["get"], nonResourceURLs: [CLUSTER_PATH, CREDENTIALS_PATH] },
  ],
  "horizontal-pod-autoscaler": [
    ruleFor("get", "autoscaling", "horizontalpodautoscalers"),
    ruleFor("update", "autoscaling", "horizontalpodautoscalers/status"),
    ruleFor("get update", "*", "*/scale"),
    ruleFor("get list", "custom.metrics.k8s.io", "*"),
    ruleFor("get list", "external.metrics.k8s.io", "*"),
  ],
  "ingress-controller": [ruleFor("update", "networking.k8s.io", "ingresses/status"), ruleFor("get", CORE, "secrets")],
  "job-controller": [ruleFor("delete get", "batch", "jobs"), ruleFor("update", "batch", "jobs/status"), PODS_OF_OWNER],
  "members-controller": [
    ruleFor("create", CORE, "secrets", "serviceaccounts"),
    ruleFor("create", "policy", "poddisruptionbudgets"),
  ],
  "notification-controller": [
    ruleFor("update", "trireme.dev", "notificationchannels/status"),
    ruleFor("get", CORE, "secrets"),
  ],
  "node-controller": [
    ruleFor("get patch", CORE, "nodes"),
    ruleFor("patch", CORE, "nodes/status", "pods/status"),
    ruleFor("delete get", CORE, "pods"),
  ],
  // It also has MACHINE_REMOVAL_RULES.
  "node-recovery-controller": [
    ruleFor("delete get list", "trireme.dev", "noderecoveries"),
    ruleFor("update", "trireme.dev", "noderecoveries/status"),
    ruleFor("create get list", "trireme.dev", "projectrestores"),
    ruleFor("list", "trireme.dev", "projectbackups"),
    ruleFor("delete list patch", CORE, "nodes"),
    ruleFor("delete list patch", CORE, "pods"),
    ruleFor("create", CORE, "pods/eviction"),
    ruleFor("list patch", CORE, "persistentvolumeclaims", "persistentvolumes"),
    ruleFor("list", CORE, "namespaces"),
    ruleFor("list", "apps", "daemonsets", "deployments", "statefulsets"),
    ruleFor("list", "batch", "jobs"),
    ruleFor("list", "storage.k8s.io", "csidrivers", "storageclasses"),
    ruleFor("get", "discovery.k8s.io", "endpointslices"),
  ],
  "persistent-volume-binder": [
    ruleFor("create delete get patch update", CORE, "persistentvolumes"),
    ruleFor("create delete get patch update", CORE, "persistentvolumeclaims"),
    ruleFor("update", CORE, "persistentvolumes/status", "persistentvolumeclaims/status"),
    ruleFor("create delete get list patch", CORE, "pods"),
    ruleFor("create delete update", CORE, "endpoints"),
  ],
  // The members of a project are written as its own user (auth/project-user.ts).
  "project-controller": [
    ruleFor("get list watch", "trireme.dev", "projects"),
    ruleFor("patch update", "trireme.dev", "projects/status"),
    ruleFor("create get", "trireme.dev", "projectbackups", "projectrestores"),
    ruleFor("patch", CORE, "persistentvolumes", "pods/status"),
    ruleFor("create patch update", CORE, "events"),
  ],
  "replicaset-controller": [
    ruleFor("get", "apps", "replicasets"),
    ruleFor("update", "apps", "replicasets/status"),
    PODS_OF_OWNER,
  ],
  "replication-controller": [
    ruleFor("get", CORE, "replicationcontrollers"),
    ruleFor("update", CORE, "replicationcontrollers/status"),
    PODS_OF_OWNER,
  ],
  "resourcequota-controller": [
    ruleFor("get", CORE, "resourcequotas"),
    ruleFor("update", CORE, "resourcequotas/status"),
  ],
  "restore-controller": [
    ruleFor("delete list", "trireme.dev", "projectrestores"),
    ruleFor("update", "trireme.dev", "projectrestores/status"),
    ruleFor("get", "trireme.dev", "projects"),
    ruleFor("list patch", CORE, "persistentvolumeclaims"),
  ],
  "root-ca-cert-publisher": [ruleFor("create update", CORE, "configmaps")],
  "service-account-controller": [ruleFor("create", CORE, "serviceaccounts")],
  "service-controller": [ruleFor("update", CORE, "services/status")],
  "statefulset-controller": [
    ruleFor("get", "apps", "statefulsets"),
    ruleFor("update", "apps", "statefulsets/status"),
    PODS_OF_OWNER,
    REVISIONS,
    ruleFor("create get patch", CORE, "persistentvolumeclaims"),
  ],
  // To populate ServiceAccount token Secrets.
  "tokens-controller": [
    ruleFor("get", CORE, "serviceaccounts"),
    ruleFor("create", CORE, "serviceaccounts/token"),
    ruleFor("delete get update", CORE, "secrets"),
  ],
};

export function controllerRole(account: ControllerAccount): string {
  return `system:controller:${account}`;
}

/** ClusterRoles of the controllers. {@link OWN_SERVICES_ACCOUNTS} have Roles in kube-system instead. */
export const CONTROLLER_RULES = Object.entries(RULES) as readonly (readonly [ClusterWide, readonly PolicyRule[]])[];
