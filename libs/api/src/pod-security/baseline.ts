/** Baseline level of the Pod Security Standards: blocks known privilege escalations. */
import { ownValue } from "@trireme/base";
import { ULIMITS } from "../annotations.ts";
import { containersOf } from "../groups/core/pods/containers.ts";
import { formatUlimits, parseUlimits, raisesHardLimit } from "../groups/core/pods/ulimits.ts";
import type { LifecycleHandler, Probe, SELinuxOptions } from "../kinds.ts";
import {
  type Check,
  type PodLike,
  type Violation,
  containerList,
  containersThat,
  distinct,
  plural,
  quoted,
  setters,
} from "./check.ts";

const APPARMOR_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/";

function appArmorProfile(pod: PodLike): Violation | undefined {
  const own = pod.spec.securityContext?.appArmorProfile?.type;
  const isBad = (type: string | undefined): boolean => type !== undefined && !isManagedProfile(type);
  const bad = containersThat(pod, (one) => isBad(one.securityContext?.appArmorProfile?.type));
  const types = [own, ...containersOf(pod).map((one) => one.securityContext?.appArmorProfile?.type)].filter(isBad);
  const annotations = Object.entries(pod.annotations)
    .filter(([key, value]) => key.startsWith(APPARMOR_ANNOTATION) && !isAllowedAnnotation(value))
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  const by = [
    setters(isBad(own), bad),
    annotations.length === 0 ? undefined : plural(annotations.length, "annotation"),
  ];
  const present = by.filter((one) => one !== undefined);
  if (present.length === 0) return undefined;
  const values = [...distinct(types as string[]), ...distinct(annotations)];
  return {
    reason: plural(values.length, "forbidden AppArmor profile"),
    detail: `${present.join(" and ")} must not set AppArmor profile type to ${quoted(values)}`,
  };
}

function isAllowedAnnotation(value: string): boolean {
  return value === "" || value === "runtime/default" || value.startsWith("localhost/");
}

/** Returns whether an AppArmor or seccomp profile comes from the runtime or the node's administrator. */
export function isManagedProfile(type: string): boolean {
  return type === "RuntimeDefault" || type === "Localhost";
}

const DEFAULT_CAPABILITIES: ReadonlySet<string> = new Set([
  "AUDIT_WRITE",
  "CHOWN",
  "DAC_OVERRIDE",
  "FOWNER",
  "FSETID",
  "KILL",
  "MKNOD",
  "NET_BIND_SERVICE",
  "SETFCAP",
  "SETGID",
  "SETPCAP",
  "SETUID",
  "SYS_CHROOT",
]);

function capabilities(pod: PodLike): Violation | undefined {
  const isBad = (name: string): boolean => !DEFAULT_CAPABILITIES.has(name);
  const bad = containersThat(pod, (one) => (one.securityContext?.capabilities?.add ?? []).some(isBad));
  if (bad.length === 0) return undefined;
  const added = containersOf(pod).flatMap((one) => one.securityContext?.capabilities?.add ?? []);
  const names = quoted(distinct(added.filter(isBad)));
  const detail = `${containerList(bad)} must not include ${names} in securityContext.capabilities.add`;
  return { reason: "non-default capabilities", detail };
}

function hostNamespaces({ spec }: PodLike): Violation | undefined {
  const shared = (["hostNetwork", "hostPID", "hostIPC"] as const).filter((name) => spec[name] === true);
  if (shared.length === 0) return undefined;
  return { reason: "host namespaces", detail: shared.map((name) => `${name}=true`).join(", ") };
}

function hostPathVolumes({ spec }: PodLike): Violation | undefined {
  const names = (spec.volumes ?? []).filter((volume) => volume.hostPath !== undefined).map((volume) => volume.name);
  if (names.length === 0) return undefined;
  return { reason: "hostPath volumes", detail: `${plural(names.length, "volume")} ${quoted(names)}` };
}

function hostPorts(pod: PodLike): Violation | undefined {
  const bad = containersThat(pod, (one) => (one.ports ?? []).some((port) => Boolean(port.hostPort)));
  if (bad.length === 0) return undefined;
  const all = containersOf(pod).flatMap((one) => one.ports ?? []);
  const ports = distinct(all.filter((port) => Boolean(port.hostPort)).map((port) => String(port.hostPort)));
  const uses = `${plural(bad.length, "uses", "use")} ${plural(ports.length, "hostPort")}`;
  return { reason: "hostPort", detail: `${containerList(bad)} ${uses} ${ports.join(", ")}` };
}

function hostProbes(pod: PodLike): Violation | undefined {
  const hostsOf = ({ httpGet, tcpSocket }: Probe | LifecycleHandler = {}): string[] =>
    [httpGet?.host, tcpSocket?.host].filter((host) => host !== undefined && host !== "") as string[];
  const byContainer = containersOf(pod).map((one) => {
    const { livenessProbe, readinessProbe, startupProbe, lifecycle } = one;
    const handlers = [livenessProbe, readinessProbe, startupProbe, lifecycle?.postStart, lifecycle?.preStop];
    return { name: one.name, hosts: handlers.flatMap(hostsOf) };
  });
  const bad = distinct(byContainer.filter(({ hosts }) => hosts.length > 0).map(({ name }) => name));
  if (bad.length === 0) return undefined;
  const hosts = distinct(byContainer.flatMap((one) => one.hosts));
  const uses = `${plural(bad.length, "uses", "use")} ${plural(hosts.length, "probe or lifecycle host")}`;
  return { reason: "probe or lifecycle host", detail: `${containerList(bad)} ${uses} ${quoted(hosts)}` };
}

function privileged(pod: PodLike): Violation | undefined {
  const bad = containersThat(pod, (one) => one.securityContext?.privileged === true);
  if (bad.length === 0) return undefined;
  return { reason: "privileged", detail: `${containerList(bad)} must not set securityContext.privileged=true` };
}

/** Returns whether the pod runs in a user namespace, where root maps to an unprivileged host user. */
export function hasUserNamespace({ spec }: PodLike): boolean {
  return spec.hostUsers === false;
}

/** Rejects an unmasked /proc. */
export function procMount(pod: PodLike): Violation | undefined {
  const bad = containersOf(pod).filter((one) => (one.securityContext?.procMount ?? "Default") !== "Default");
  if (bad.length === 0) return undefined;
  const names = containerList(bad.map((one) => one.name));
  const types = quoted(distinct(bad.map((one) => one.securityContext!.procMount!)));
  return { reason: "procMount", detail: `${names} must not set securityContext.procMount to ${types}` };
}

const SELINUX_TYPES = ["", "container_t", "container_init_t", "container_kvm_t"];

function seLinuxOptions(types: readonly string[]): (pod: PodLike) => Violation | undefined {
  const isBad = (options: SELinuxOptions | undefined): boolean =>
    options !== undefined && (!types.includes(options.type ?? "") || Boolean(options.user) || Boolean(options.role));
  return (pod) => {
    const own = pod.spec.securityContext?.seLinuxOptions;
    const bad = containersThat(pod, (one) => isBad(one.securityContext?.seLinuxOptions));
    const by = setters(isBad(own), bad);
    if (by === undefined) return undefined;
    const all = [own, ...containersOf(pod).map((one) => one.securityContext?.seLinuxOptions)];
    const badTypes = distinct(all.map((one) => one?.type ?? "").filter((type) => !types.includes(type)));
    const what = [
      ...(badTypes.length === 0 ? [] : [`${plural(badTypes.length, "type")} ${quoted(badTypes)}`]),
      ...(all.some((one) => Boolean(one?.user)) ? ["user may not be set"] : []),
      ...(all.some((one) => Boolean(one?.role)) ? ["role may not be set"] : []),
    ];
    const detail = `${by} set forbidden securityContext.seLinuxOptions: ${what.join("; ")}`;
    return { reason: "seLinuxOptions", detail };
  };
}

const SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod";
const SECCOMP_CONTAINER = "container.seccomp.security.alpha.kubernetes.io/";

/** Checks the legacy seccomp annotations used before Kubernetes 1.19. */
function seccompAnnotations(pod: PodLike): Violation | undefined {
  const keys = [SECCOMP_POD, ...containersOf(pod).map((one) => `${SECCOMP_CONTAINER}${one.name}`)];
  const isAllowed = (value: string): boolean =>
    value === "runtime/default" || value === "docker/default" || value.startsWith("localhost/");
  const bad = keys.flatMap((key) => {
    const value = ownValue(pod.annotations, key) ?? "runtime/default";
    return isAllowed(value) ? [] : [`${key}=${JSON.stringify(value)}`];
  });
  if (bad.length === 0) return undefined;
  const found = distinct(bad);
  return {
    reason: "seccompProfile",
    detail: `forbidden ${plural(found.length, "annotation")} ${found.join(", ")}`,
  };
}

/** Rejects profiles other than RuntimeDefault and Localhost. */
export function seccompProfile(pod: PodLike): Violation | undefined {
  const isBad = (type: string | undefined): boolean => type !== undefined && !isManagedProfile(type);
  const own = pod.spec.securityContext?.seccompProfile?.type;
  const bad = containersThat(pod, (one) => isBad(one.securityContext?.seccompProfile?.type));
  const by = setters(isBad(own), bad);
  if (by === undefined) return undefined;
  const types = [own, ...containersOf(pod).map((one) => one.securityContext?.seccompProfile?.type)].filter(isBad);
  const values = quoted(distinct(types as string[]));
  return { reason: "seccompProfile", detail: `${by} must not set securityContext.seccompProfile.type to ${values}` };
}

/** Namespaced sysctls that pods may set, by the minor version that added them. */
const SAFE_SYSCTLS: readonly (readonly [since: number, names: readonly string[]])[] = [
  [
    0,
    [
      "kernel.shm_rmid_forced",
      "net.ipv4.ip_local_port_range",
      "net.ipv4.tcp_syncookies",
      "net.ipv4.ping_group_range",
      "net.ipv4.ip_unprivileged_port_start",
    ],
  ],
  [27, ["net.ipv4.ip_local_reserved_ports"]],
  [
    29,
    [
      "net.ipv4.tcp_keepalive_time",
      "net.ipv4.tcp_fin_timeout",
      "net.ipv4.tcp_keepalive_intvl",
      "net.ipv4.tcp_keepalive_probes",
    ],
  ],
  [32, ["net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"]],
];

/** Returns the sysctls that all pods may set in Kubernetes 1.`minor`. */
export function safeSysctls(minor: number): ReadonlySet<string> {
  return new Set(SAFE_SYSCTLS.filter(([since]) => since <= minor).flatMap(([, names]) => names));
}

function sysctls(minor: number): (pod: PodLike) => Violation | undefined {
  const safe = safeSysctls(minor);
  return ({ spec }) => {
    const names = (spec.securityContext?.sysctls ?? []).map(({ name }) => name).filter((name) => !safe.has(name));
    return names.length === 0 ? undefined : { reason: "forbidden sysctls", detail: names.join(", ") };
  };
}

/** Trireme's own check, for its own extension. */
function ulimits({ annotations }: PodLike): Violation | undefined {
  const raised = Object.entries(annotations).flatMap(([key, value]) =>
    key.startsWith(ULIMITS) ? parseUlimits(value).filter(raisesHardLimit) : [],
  );
  return raised.length === 0 ? undefined : { reason: "raised ulimits", detail: formatUlimits(raised) };
}

/** Trireme's own check. The node mounts the export, so the pod could read the volumes of other namespaces. */
function nfsVolumes({ spec }: PodLike): Violation | undefined {
  const names = (spec.volumes ?? []).filter(({ nfs }) => nfs !== undefined).map(({ name }) => name);
  if (names.length === 0) return undefined;
  return { reason: "nfs volumes", detail: `${quoted(names)} must use the claim of a PersistentVolume instead` };
}

function windowsHostProcess(pod: PodLike): Violation | undefined {
  const bad = containersThat(pod, (one) => one.securityContext?.windowsOptions?.hostProcess === true);
  const by = setters(pod.spec.securityContext?.windowsOptions?.hostProcess === true, bad);
  if (by === undefined) return undefined;
  return { reason: "hostProcess", detail: `${by} must not set securityContext.windowsOptions.hostProcess=true` };
}

/** Baseline checks, in the order in which Kubernetes reports violations. */
export const BASELINE: readonly Check[] = [
  { id: "appArmorProfile", versions: [{ since: 0, check: appArmorProfile }] },
  { id: "capabilities_baseline", versions: [{ since: 0, check: capabilities }] },
  { id: "hostNamespaces", versions: [{ since: 0, check: hostNamespaces }] },
  { id: "hostPathVolumes", versions: [{ since: 0, check: hostPathVolumes }] },
  { id: "hostPorts", versions: [{ since: 0, check: hostPorts }] },
  { id: "hostProbesAndHostLifecycle", versions: [{ since: 34, check: hostProbes }] },
  // The same id, since `restrictedVolumes` overrides both checks.
  { id: "hostPathVolumes", versions: [{ since: 0, check: nfsVolumes }] },
  { id: "privileged", versions: [{ since: 0, check: privileged }] },
  {
    id: "procMount",
    versions: [
      { since: 0, check: procMount },
      { since: 35, check: (pod) => (hasUserNamespace(pod) ? undefined : procMount(pod)) },
    ],
  },
  {
    id: "seLinuxOptions",
    versions: [
      { since: 0, check: seLinuxOptions(SELINUX_TYPES) },
      { since: 31, check: seLinuxOptions([...SELINUX_TYPES, "container_engine_t"]) },
    ],
  },
  {
    id: "seccompProfile_baseline",
    versions: [
      { since: 0, check: seccompAnnotations },
      { since: 19, check: seccompProfile },
    ],
  },
  { id: "sysctls", versions: SAFE_SYSCTLS.map(([since]) => ({ since, check: sysctls(since) })) },
  { id: "ulimits", versions: [{ since: 0, check: ulimits }] },
  { id: "windowsHostProcess", versions: [{ since: 0, check: windowsHostProcess }] },
];
