/** The terms of a compose file for objects and their fields. The first page of the web interface loads this module. */
import { DEPENDS_ON, HEALTH_PROBE, HOST_GATEWAY, type KubeObject, POD_FQDN, POD_HOSTNAME } from "@trireme/api";

const MODES: Readonly<Record<string, string>> = { CronJob: "scheduled", DaemonSet: "global", Job: "task" };

/** Returns how a service runs, which follows from the kind of its workload. */
export const modeOf = ({ kind = "" }: KubeObject): string => MODES[kind] ?? "replicated";

/** The keys of a compose file, by the fields of a workload's spec that they set. */
export const WORKLOAD_KEYS: Readonly<Record<string, string>> = {
  minReadySeconds: "deploy.update_config",
  strategy: "deploy.update_config",
  updateStrategy: "deploy.update_config",
  backoffLimit: "restart",
};

/** The keys of a compose file, by the fields of a workload, pod or container that they set. */
export const KEYS: Readonly<Record<string, string>> = {
  env: "environment",
  volumeMounts: "volumes",
  args: "command",
  command: "entrypoint",
  workingDir: "working_dir",
  startupProbe: "healthcheck",
  readinessProbe: "healthcheck",
  livenessProbe: "healthcheck",
  securityContext: "user or privileges",
  lifecycle: "hooks",
  ports: "container ports",
  terminationGracePeriodSeconds: "stop_grace_period",
  hostAliases: "extra_hosts",
  dnsConfig: "dns",
  affinity: "placement",
  nodeSelector: "placement",
  topologySpreadConstraints: "placement",
  hostNetwork: "network_mode",
  restartPolicy: "restart",
  imagePullPolicy: "pull_policy",
  annotations: "labels",
  [DEPENDS_ON]: "depends_on",
  [HEALTH_PROBE]: "x-trireme.site_check",
  [HOST_GATEWAY]: "extra_hosts",
  [POD_FQDN]: "hostname",
  [POD_HOSTNAME]: "hostname",
};

/** Returns the key of a compose file that sets a field, given its path such as `spec.template.spec.dnsConfig`. */
export function keyOfField(path: string): string {
  const inner = path.replace(/^spec\.(?:jobTemplate\.spec\.)?template\.(?:spec\.(?:containers\[\d+\]\.)?)?/, "");
  const [field = ""] = inner.replace(/^(?:spec|metadata)\./, "").split(/[.[]/);
  return inner !== path && Object.hasOwn(KEYS, field) ? KEYS[field]! : field;
}
