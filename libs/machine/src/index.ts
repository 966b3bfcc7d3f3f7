/**
 * Manages one cluster host: its host file, certificates, process specs and cgroups, and the join procedure.
 *
 * Callers must run as root, call {@link writeRunFiles} whenever the host file changes, and send SIGHUP to the host's
 * supervisor if it returns true. gRPC and NATS are loaded lazily.
 */
export {
  type ExcessWeight,
  cgroupRoots,
  createCgroup,
  createPodsCgroup,
  enterCgroup,
  excessWeight,
  killGroup,
  memoryRoot,
  processesIn,
  removeCgroup,
  removeEmptyCgroup,
  signalGroup,
  signalProcess,
  terminateGroups,
  thawGroup,
  unifiedRoot,
} from "./cgroups.ts";
export { isCpuStarved } from "./cpu.ts";
export {
  hasLostStore,
  storeDamage,
  knownServers,
  readHostFile,
  readSupervisorSpec,
  specFileOf,
  writeHostFile,
  writeIfChanged,
  writeRunFiles,
} from "./files.ts";
export { FirewallSync, type NodeTraffic, applyPerimeter, openFirewallsOnce } from "./firewall/firewall-sync.ts";
export {
  type MachineList,
  isAllowedSource,
  machineList,
  readAllowList,
  readTrustedSources,
  recordStorePeers,
  watchAllowList,
  writeServerList,
} from "./firewall/allow-list.ts";
export { usesFirewalld } from "./firewall/firewalld.ts";
export { NOT_A_MEMBER, PERIMETER_TABLE } from "./firewall/perimeter.ts";
export { type Firewall, findFirewalls, removeFirewallRules } from "./firewall/firewalls.ts";
export { type RulesetChange, RulesetMonitor, isDamaged } from "./firewall/ruleset-monitor.ts";
export { type HostFile, firstServerFile, isFounder, joinedFile } from "./host-file.ts";
export { AUTHORITIES, type CaName, type CertificatePlan } from "./identities/certificates.ts";
export { kubeconfigOf } from "./identities/kubeconfig.ts";
export { createServerIdentities, ensureCertificate, loadBusIdentities } from "./identities/server-identities.ts";
export { type JoinOptions, joinCluster, reconnectNode } from "./join/admission.ts";
export { changeAddress } from "./join/change-address.ts";
export { createCluster, initServer, storeFounder } from "./join/create-cluster.ts";
export type { Members } from "./join/members.ts";
export { becomeMember, openMembers } from "./join/membership.ts";
export {
  BRIDGE_SYSCTLS,
  type KernelProblem,
  NODE_SYSCTLS,
  inspectKernel,
  loadKernelModules,
  preloadKernelModules,
  setSysctls,
} from "./kernel.ts";
export {
  DATA_DIR,
  DEFAULT_RANGES,
  type ExternalNames,
  type Machine,
  ALLOW_LIST_FILES,
  POD_BRIDGE,
  POD_TUNNELS,
  PORTS,
  ROUTE_PROTOCOL,
  type Ranges,
  isNode,
} from "./machine.ts";
export { SINK, routeToSink } from "./sink.ts";
export type { BalancerConfig } from "./processes/balancer-config.ts";
export { findVarLog, mapLogPath, mountLogs, unmountLogs } from "./mounts/log-mounts.ts";
export {
  KUBELET_DIR,
  findKubeletDir,
  isKubeletPath,
  mapKubeletPath,
  removeKubeletDir,
  shareKubeletDir,
  unmountKubeletDir,
} from "./mounts/kubelet-dir.ts";
export { mountPoints, mountsBelow, unmountBelow } from "./mounts/unmount.ts";
export {
  CNI_RESULTS,
  blobFolderOf,
  criFolderOf,
  containerdConfig,
  findRuntime,
  localCtrFlags,
} from "./processes/containerd-config.ts";
export { restartOutdated, runsCurrentSpecs, stopProcesses } from "./processes/outdated.ts";
export {
  commandOf,
  isAlive,
  isWanted,
  processIdOf,
  readLivePid,
  readPidFile,
  writePidFile,
} from "./processes/process-id.ts";
export {
  type Programs,
  NODE_ENVIRONMENT,
  STORE_ENVIRONMENT,
  SMALL_NODE_FLAGS,
  STORE_NODE_FLAGS,
  childrenOf,
  criSocketOf,
  jobSocketOf,
  serversFileOf,
  shutdownDoneFileOf,
  shutdownFileOf,
  supervisorCommand,
} from "./processes/processes.ts";
export { containerdCommand, prepareContainerd, runtimeCgroupOf } from "./processes/containerd-launch.ts";
export { USERNS_BUNDLE, USERNS_HANDLER } from "./processes/userns-runtime.ts";
export { canPreloadJemalloc } from "./processes/jemalloc.ts";
export { removedReason } from "./processes/removed.ts";
export {
  type SandboxMount,
  USERS,
  runsAsRoot,
  sandboxObstacle,
  sandboxed,
  withUsableSandboxes,
} from "./processes/sandbox.ts";
export {
  type ChildSpec,
  type JobSpec,
  type ProcessId,
  SPEC_VERSION,
  type Sandbox,
  type SupervisorSpec,
} from "./processes/supervisor-spec.ts";
export {
  type InstalledProgram,
  type Version,
  findCniFolder,
  findProgram,
  inspectPrograms,
  isOlder,
  searchPath,
  systemPath,
  versionOf,
} from "./required-programs.ts";
export {
  RUNTIME_PARTS,
  type RuntimePart,
  keepsSystemRuntime,
  pinnedRuntime,
  recordRuntime,
  runtimeFiles,
  runtimeFolders,
  runtimeSetting,
} from "./pinned-runtime.ts";
export {
  type HeldOptions,
  type HeldRepository,
  type HeldSnapshot,
  Holder,
  type OffSite,
  gatewayOf,
} from "./holders/holder.ts";
export { Rclone, type RcloneResponse } from "./rclone.ts";
export {
  LISTING_TYPE,
  REPOSITORY_FILE,
  REPOSITORY_LISTING,
  RETRY_HEADER,
  UNTIL_HEADER,
  WRITER_HEADER,
  respondWith,
  storedPathOf,
  uploadOf,
} from "./holders/rest-protocol.ts";
export { Repository, STALE_LOCK_MS, type Snapshot } from "./restic.ts";
export { SessionKeys } from "./holders/session-keys.ts";
export { readPodNamespace, writePodNamespace } from "./pod-namespaces.ts";
export { inCgroups } from "./job-cgroups.ts";
export { dependent } from "./watched-process.ts";
export { waitReady } from "./readiness.ts";
export { runTool, tryTool } from "./tool.ts";
export { listenersFingerprint, readListeners, socketCounts } from "./listeners.ts";
export { UdpRelay } from "./udp-relay.ts";
export { type ConfinedMount, confined } from "./confinement.ts";
export {
  ANNOUNCED_LABEL,
  addressToFollow,
  defaultRouteAddress,
  isAnnounced,
  isLocalAddress,
  replacementOf,
} from "./address.ts";
export { storeChannel } from "./join/store-channel.ts";
export type { RestoreBase } from "./unchanged-files.ts";
export type { Reachability, Watched } from "./liveness/failure-detector.ts";
export { isKernelSilent } from "./liveness/kernel-probe.ts";
export { MachineWatch, type MachineWatchOptions } from "./liveness/machine-watch.ts";
