/** Controller ServiceAccounts in kube-system. Controllers that also exist in Kubernetes use the upstream name. */
export const CONTROLLER_ACCOUNTS = [
  "acme-controller",
  "attachdetach-controller",
  "backup-controller",
  "clone-controller",
  "cluster-dns-controller",
  "clusterrole-aggregation-controller",
  "cronjob-controller",
  "daemon-set-controller",
  "dependency-controller",
  "deployment-controller",
  "disruption-controller",
  "endpoint-controller",
  "endpointslice-controller",
  "ephemeral-volume-controller",
  "generic-garbage-collector",
  "health-controller",
  "horizontal-pod-autoscaler",
  "ingress-controller",
  "job-controller",
  "members-controller",
  "monitoring-controller",
  "namespace-controller",
  "node-controller",
  "node-recovery-controller",
  "notification-controller",
  "persistent-volume-binder",
  "project-controller",
  "replicaset-controller",
  "replication-controller",
  "resourcequota-controller",
  "restore-controller",
  "root-ca-cert-publisher",
  "service-account-controller",
  "service-controller",
  "statefulset-controller",
  "tokens-controller",
] as const;

export type ControllerAccount = (typeof CONTROLLER_ACCOUNTS)[number];

/** Returns the user name of a controller's ServiceAccount. */
export function controllerUser(account: ControllerAccount): string {
  return `system:serviceaccount:kube-system:${account}`;
}
