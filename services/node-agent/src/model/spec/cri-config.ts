import { type Container, type Pod, type VolumeMount, containersOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ContainerConfig, Mount, DeepPartial, PodSandboxConfig } from "@trireme/cri";
import { MountPropagation, NamespaceMode, SecurityProfile_ProfileType as ProfileType } from "@trireme/cri";
import { type ClusterSettings, IDS_PER_POD, POD_HOSTNAME } from "@trireme/contracts";
import { type BlockDevice, mountsAndDevices } from "./devices.ts";
import { ProgramSize, expand } from "./expand.ts";
import { CONTAINER_NAME, CRASH_STEP, IMAGE, POD_NAME, POD_NAMESPACE, POD_UID, RESTART_COUNT } from "../labels.ts";
import { ROOT_ID, TERMINATION_POLICY, VOLUME_IMAGES } from "../labels.ts";
import { type LinuxLimits, limitsIn, overheadOf } from "../limits.ts";
import { oomScoreOf } from "./oom-score.ts";
import { portMappingsOf } from "./port-mappings.ts";
import { type ImageUser, runAs } from "./run-as.ts";
import { RUNTIME_DEFAULT, containerSecurity, selinuxOf, sysctlsOf } from "./security.ts";

/** Host-specific settings of a pod's sandbox. */
export interface SandboxSettings {
  readonly cgroupParent: string;
  readonly logDirectory: string;
  readonly seccompFile: string;
  readonly clusterDomain: string;
  /** The node's id of root in the pod's user namespace, if it has one. */
  readonly rootId?: number | undefined;
  readonly dns: {
    readonly servers: readonly string[];
    readonly searches: readonly string[];
    readonly options: string[];
  };
}

/** Returns the name of a pod's log directory. */
export function logDirectoryName(namespace: string, name: string, uid: string): string {
  return `${namespace}_${name}_${uid}`;
}

/** Extracts the pod UID from a log directory name of the form `<namespace>_<name>_<uid>`. */
export function uidOfLogDirectory(name: string): string {
  return name.slice(name.lastIndexOf("_") + 1);
}

/** Returns the pod's host name, with at most 63 characters. Only that of the annotation may have a domain. */
export function hostnameOf(pod: Pod): string {
  const requested = pod.metadata.annotations?.[POD_HOSTNAME] ?? "";
  if (/^[a-z\d][\w.-]{0,62}$/.test(requested)) return requested;
  return (pod.spec.hostname || pod.metadata.name).slice(0, 63).replace(/[-.]+$/, "");
}

/** Returns the pod's FQDN if it has a subdomain. */
export function fqdnOf(pod: Pod, clusterDomain: string): string | undefined {
  const { subdomain } = pod.spec;
  if (subdomain === undefined || subdomain === "") return undefined;
  return `${hostnameOf(pod)}.${subdomain}.${pod.metadata.namespace ?? "default"}.svc.${clusterDomain}`;
}

/** The kernel's maximum host name length. */
const MAX_HOSTNAME = 64;

/** Returns the host name of the pod's UTS namespace. */
function kernelHostname(pod: Pod, clusterDomain: string): string {
  // The runtime rejects a host name for a pod in the node's UTS namespace.
  if (pod.spec.hostNetwork) return "";
  const full = pod.spec.setHostnameAsFQDN ? fqdnOf(pod, clusterDomain) : undefined;
  if (full === undefined) return hostnameOf(pod);
  if (full.length <= MAX_HOSTNAME) return full;
  throw new TriremeError(
    "Invalid",
    `Failed to construct FQDN from Pod hostname and cluster domain, FQDN ${full} is too long (${MAX_HOSTNAME} characters is the max, ${full.length} characters requested)`,
  );
}

/** Omits the pod's own labels. They have no bound, and the runtime fails a list of containers beyond 16 MiB. */
function podLabels(pod: Pod): Record<string, string> {
  return {
    [POD_NAME]: pod.metadata.name,
    [POD_NAMESPACE]: pod.metadata.namespace ?? "default",
    [POD_UID]: pod.metadata.uid ?? "",
  };
}

const idMappings = (rootId: number | undefined) =>
  rootId === undefined ? [] : [{ hostId: rootId, containerId: 0, length: IDS_PER_POD }];

function namespaces(pod: Pod, rootId: number | undefined) {
  const ids = idMappings(rootId);
  const pid = pod.spec.hostPID
    ? NamespaceMode.NODE
    : pod.spec.shareProcessNamespace
      ? NamespaceMode.POD
      : NamespaceMode.CONTAINER;
  return {
    network: pod.spec.hostNetwork ? NamespaceMode.NODE : NamespaceMode.POD,
    pid,
    ipc: pod.spec.hostIPC ? NamespaceMode.NODE : NamespaceMode.POD,
    ...(ids.length > 0 && { usernsOptions: { mode: NamespaceMode.POD, uids: ids, gids: ids } }),
  };
}

/**
 * Returns a container's namespace options. Ephemeral containers join their target's PID namespace unless the pod
 * already shares one.
 */
function ownNamespaces(pod: Pod, { rootId, targetId }: InstanceSettings) {
  const shared = namespaces(pod, rootId);
  if (targetId === undefined || shared.pid !== NamespaceMode.CONTAINER) return shared;
  return { ...shared, pid: NamespaceMode.TARGET, targetId };
}

/** Returns the CRI configuration of a pod's sandbox. Pure. */
export function sandboxConfig(pod: Pod, attempt: number, settings: SandboxSettings): DeepPartial<PodSandboxConfig> {
  const security = pod.spec.securityContext;
  const overhead = overheadOf(pod);
  const privileged = containersOf(pod).some((container) => container.securityContext?.privileged ?? false);
  return {
    metadata: {
      name: pod.metadata.name,
      uid: pod.metadata.uid ?? "",
      namespace: pod.metadata.namespace ?? "default",
      attempt,
    },
    hostname: kernelHostname(pod, settings.clusterDomain),
    logDirectory: settings.logDirectory,
    dnsConfig: { servers: settings.dns.servers, searches: settings.dns.searches, options: settings.dns.options },
    portMappings: portMappingsOf(pod),
    labels: podLabels(pod),
    annotations: settings.rootId === undefined ? {} : { [ROOT_ID]: String(settings.rootId) },
    linux: {
      cgroupParent: settings.cgroupParent,
      // containerd omits its default in a user namespace, where that range does not exist.
      sysctls: {
        ...(settings.rootId !== undefined && { "net.ipv4.ping_group_range": `0 ${IDS_PER_POD - 1}` }),
        ...sysctlsOf(pod),
      },
      ...(overhead === undefined ? {} : { overhead }),
      securityContext: {
        namespaceOptions: namespaces(pod, settings.rootId),
        privileged,
        // Other runtimes may need system calls that runc does not.
        seccomp: pod.spec.runtimeClassName
          ? RUNTIME_DEFAULT
          : { profileType: ProfileType.Localhost, localhostRef: settings.seccompFile },
        ...(security?.seLinuxOptions === undefined ? {} : { selinuxOptions: selinuxOf(security.seLinuxOptions) }),
        ...(security?.runAsUser === undefined ? {} : { runAsUser: { value: BigInt(security.runAsUser) } }),
        ...(security?.runAsGroup === undefined ? {} : { runAsGroup: { value: BigInt(security.runAsGroup) } }),
        supplementalGroups: supplementalGroups(pod),
      },
    },
  };
}

/** Returns the groups that the pod adds to each of its processes. */
export function supplementalGroups(pod: Pod): bigint[] {
  const { supplementalGroups: groups = [], fsGroup } = pod.spec.securityContext ?? {};
  return [...groups, ...(fsGroup === undefined ? [] : [fsGroup])].map(BigInt);
}

/** Settings for one container instance. */
export interface InstanceSettings {
  readonly attempt: number;
  readonly crashStep: number;
  readonly imageRef: string;
  readonly imageUser?: ImageUser;
  /** The container whose process namespace this one joins. */
  readonly targetId?: string;
  /** The node's id of root in the pod's user namespace, if it has one. */
  readonly rootId?: number | undefined;
  /** Default: those of the container. */
  readonly limits?: LinuxLimits;
  readonly env: ReadonlyMap<string, string>;
  readonly mounts: readonly DeepPartial<Mount>[];
  readonly devices?: readonly BlockDevice[];
  /** Path of the log, relative to the sandbox's log directory. */
  readonly logPath: string;
  /** Memory capacity of the node. */
  readonly memoryBytes: number;
  /** Default seccomp profile for containers that set no `seccompProfile`. */
  readonly seccompDefault: ClusterSettings["pods.seccomp-default"];
}

/** Returns the CRI configuration of a container. Pure. */
export function containerConfig(
  pod: Pod,
  container: Container,
  settings: InstanceSettings,
): DeepPartial<ContainerConfig> {
  const own = container.securityContext;
  const privileged = own?.privileged ?? false;
  const bare = privileged || own?.procMount === "Unmasked";
  const { limits = limitsIn(pod, container) } = settings;
  const ids = idMappings(settings.rootId);
  const mounts = settings.mounts.map((mount) => ({ ...mount, uidMappings: ids, gidMappings: ids }));
  const volumeImages = [...new Set(mounts.flatMap(({ image }) => image?.image ?? []))].join();
  const size = new ProgramSize();
  for (const [name, value] of settings.env) size.add(`environment variable ${name}`, `${name}=${value}`);
  const expanded = (word: string): string => {
    const text = expand(word, settings.env);
    size.add("an argument", text);
    return text;
  };
  return {
    metadata: { name: container.name, attempt: settings.attempt },
    image: { image: settings.imageRef, annotations: {} },
    command: (container.command ?? []).map(expanded),
    args: (container.args ?? []).map(expanded),
    workingDir: container.workingDir ?? "",
    envs: [...settings.env].map(([key, value]) => ({ key, value })),
    ...mountsAndDevices(pod, container, mounts, settings.devices),
    labels: { ...podLabels(pod), [CONTAINER_NAME]: container.name },
    annotations: {
      [RESTART_COUNT]: String(settings.attempt),
      [CRASH_STEP]: String(settings.crashStep),
      [IMAGE]: container.image ?? "",
      [TERMINATION_POLICY]: container.terminationMessagePolicy ?? "File",
      ...(volumeImages !== "" && { [VOLUME_IMAGES]: volumeImages }),
    },
    logPath: settings.logPath,
    stdin: container.stdin ?? false,
    stdinOnce: container.stdinOnce ?? false,
    tty: container.tty ?? false,
    linux: {
      resources: { ...limits, oomScoreAdj: BigInt(oomScoreOf(pod, container, settings.memoryBytes)) },
      securityContext: {
        capabilities: {
          addCapabilities: (own?.capabilities?.add ?? []).map(capability),
          dropCapabilities: (own?.capabilities?.drop ?? []).map(capability),
        },
        privileged,
        namespaceOptions: ownNamespaces(pod, settings),
        ...runAs(pod, container, settings.imageUser),
        readonlyRootfs: own?.readOnlyRootFilesystem ?? false,
        supplementalGroups: supplementalGroups(pod),
        ...containerSecurity(pod, container, settings.seccompDefault),
        noNewPrivs: own?.allowPrivilegeEscalation === false,
        maskedPaths: bare ? [] : MASKED,
        readonlyPaths: bare ? [] : READONLY,
      },
    },
  };
}

/** Strips the `CAP_` prefix, which manifests may include but the runtime does not expect. */
const capability = (name: string): string => name.replace(/^CAP_/, "");

/** Paths that container runtimes mask or make read-only by default. */
const MASKED = [
  "/proc/acpi",
  "/proc/asound",
  "/proc/kcore",
  "/proc/keys",
  "/proc/latency_stats",
  "/proc/sched_debug",
  "/proc/scsi",
  "/proc/timer_list",
  "/proc/timer_stats",
  "/sys/devices/virtual/powercap",
  "/sys/firmware",
];
const READONLY = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

const PROPAGATION: Readonly<Record<string, MountPropagation>> = {
  None: MountPropagation.PROPAGATION_PRIVATE,
  HostToContainer: MountPropagation.PROPAGATION_HOST_TO_CONTAINER,
  Bidirectional: MountPropagation.PROPAGATION_BIDIRECTIONAL,
};

/** Returns the subPath of a mount, or "". Throws if it escapes the volume. */
export function subPathOf(mount: VolumeMount, env: ReadonlyMap<string, string>): string {
  const sub = mount.subPathExpr ? expand(mount.subPathExpr, env) : (mount.subPath ?? "");
  if (sub.startsWith("/") || sub.split("/").includes("..")) {
    throw new TriremeError("Invalid", `subPath "${sub}" of volume "${mount.name}" escapes its volume`);
  }
  return sub;
}

/**
 * Returns a container's CRI mounts. `subPaths` holds the host paths of subPath mounts, keyed by volumeMount index, and
 * `images` the IDs of the images of volumes.
 */
export function mountsOf(
  container: Container,
  volumes: ReadonlyMap<string, { readonly path: string; readonly readOnly: boolean }>,
  subPaths: ReadonlyMap<number, string>,
  files: Readonly<Record<string, string>>,
  areFilesReadOnly = false,
  images?: ReadonlyMap<string, string>,
): DeepPartial<Mount>[] {
  const out: DeepPartial<Mount>[] = [];
  for (const [index, mount] of (container.volumeMounts ?? []).entries()) {
    const volume = volumes.get(mount.name);
    const image = images?.get(mount.name);
    if (image !== undefined) out.push({ containerPath: mount.mountPath, image: { image }, readonly: true });
    if (volume === undefined) continue;
    out.push({
      containerPath: mount.mountPath,
      hostPath: subPaths.get(index) ?? volume.path,
      readonly: volume.readOnly || (mount.readOnly ?? false),
      propagation: PROPAGATION[mount.mountPropagation ?? "None"] ?? MountPropagation.PROPAGATION_PRIVATE,
    });
  }
  const mounted = new Set(out.map((mount) => mount.containerPath));
  for (const [containerPath, hostPath] of Object.entries(files)) {
    if (!mounted.has(containerPath)) out.push({ containerPath, hostPath, readonly: areFilesReadOnly });
  }
  return out;
}
