/** The annotations, settings and endpoints that Trireme adds to the Kubernetes API. Pure: no I/O and no clock. */
export * from "@trireme/api/annotations";
export {
  AUDIT_LEVELS,
  AUDIT_PATH,
  AUDIT_STAGES,
  type AuditEvent,
  type AuditLevel,
  type AuditObjectRef,
  type AuditQuery,
  type AuditSearchResult,
  type AuditStage,
  type AuditUser,
  isRefusal,
  matchesAuditQuery,
} from "./audit-event.ts";
export * from "./autoscaler-text.ts";
export * from "./autoscaling.ts";
export { DNS_NAMESPACE, DNS_SERVICE, DNS_SLICE } from "./cluster-dns.ts";
export * from "./event-actions.ts";
export * from "./compose/marker.ts";
export { unsavedPaths } from "./compose/unsaved-paths.ts";
export * from "./volumes/member-workload.ts";
export * from "./images/databases.ts";
export * from "./nodes/disk-pressure.ts";
export * from "./notifications/channels.ts";
export * from "./notifications/destination.ts";
export { onlyProxyVariables, proxyVariables } from "./settings/proxy-variables.ts";
export * from "./restore-gap.ts";
export * from "./volumes/generations.ts";
export * from "./volumes/standbys.ts";
export * from "./volumes/used-bytes.ts";
export * from "./volumes/writers.ts";
export * from "./cancellation.ts";
export * from "./copies/adapt.ts";
export * from "./copies/confine.ts";
export * from "./copies/verification.ts";
export * from "./compose/converted.ts";
export * from "./compose/budget.ts";
export * from "./compose/copy-mark.ts";
export * from "./compose/depends-on.ts";
export * from "./compose/file-names.ts";
export * from "./compose/grants.ts";
export * from "./compose/labels.ts";
export * from "./compose/networks.ts";
export * from "./compose/projects.ts";
export * from "./compose/published-ports.ts";
export * from "./compose/published-urls.ts";
export * from "./compose/releases.ts";
export * from "./compose/schedules.ts";
export * from "./compose/target-ports.ts";
export { isStopped } from "./compose/stopped.ts";
export { CONTROLLER_ACCOUNTS, type ControllerAccount, controllerUser } from "./controller-accounts.ts";
export * from "./balancing.ts";
export * from "./waiting.ts";
export * from "./leaving.ts";
export { isImageName, referenceOf, registryHost, registryOf, repositoryOf } from "./images/image-name.ts";
export {
  IMAGES_RESOURCE,
  IMAGE_API_PATH,
  type InspectRequest,
  type InspectedImage,
  type Inspection,
  type NodeImage,
  type NodeInspectRequest,
  type NodeInspection,
  PROJECT_IMAGES_PATH,
  type ProjectImageList,
  heldImageName,
  isBuiltInImage,
  isPinnedImageName,
  isPulledImageName,
  pinnedImageName,
  projectImageName,
  projectOfImage,
  shownImageName,
} from "./images/project-images.ts";
export { IMAGES_PATH } from "./images/pushed-images.ts";
export * from "./ingress/class.ts";
export * from "./ingress/hosts.ts";
export * from "./ingress/htpasswd.ts";
export {
  type IngressOptions,
  NGINX_PREFIX,
  isRestriction,
  parseIngressOptions,
  parseSourceRange,
} from "./ingress/options.ts";
export * from "./ingress/plan.ts";
export { MAX_REQUEST_PATH } from "./ingress/regex.ts";
export * from "./ingress/restrictions.ts";
export type { IngressCertificate } from "./ingress/secrets.ts";
export * from "./ingress/shared-certificates.ts";
export {
  ANY_HOST,
  type HeaderValue,
  type HostPattern,
  OTHER_HOSTS,
  type UrlPath,
  type UrlVariable,
  wildcardOf,
} from "./ingress/text.ts";
export * from "./ingress/web-interface.ts";
export { deathPatch, isNodeDead, unknownConditions } from "./nodes/death.ts";
export * from "./nodes/fencing.ts";
export * from "./nodes/images-missing.ts";
export {
  type DiskFault,
  type MachineStatus,
  type MonitorMessage,
  type MonitorQuery,
  type MonitorResponse,
  PINGS,
  PROBE_MS,
  parseMonitorMessage,
} from "./nodes/monitor-protocol.ts";
export { type FirewallChain, NETWORK_CHECK_PATH, type NetworkCheck, type PathResult } from "./nodes/network-check.ts";
export { otherNodesSelector, peerView } from "./nodes/node-peers.ts";
export {
  NODE_SHUTTING_DOWN,
  NODE_SHUT_DOWN,
  isAgentRestarting,
  isExpectedBack,
  isShuttingDown,
} from "./nodes/node-shutdown.ts";
export { PODS_WITH_ADDRESS, addressView } from "./nodes/pod-addresses.ts";
export { BACKUP_SECRET } from "./settings/backup.ts";
export { type EvictionSignal, type EvictionThreshold, evictionThresholds } from "./settings/eviction.ts";
export {
  ANNOUNCED,
  addressPool,
  announcedAddresses,
  announcedBy,
  firstFree,
  isInPool,
} from "./settings/load-balancer.ts";
export * from "./nodes/cloud-provider.ts";
export {
  ADDRESS_HOLDER,
  ADDRESS_HOOK_FILE,
  HOOK_FAILED,
  electsHolder,
  holderConditionOf,
} from "./settings/virtual-ip.ts";
export type { RegistrySetting } from "./settings/registries.ts";
export {
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  defaultPodSecurity,
  describeClusterSettings,
  describeSetting,
  CLUSTER_SETTINGS,
  isSettingsConfigMap,
  validateClusterSettings,
} from "./settings/settings.ts";
export type { StubDomain } from "./settings/stub-domains.ts";
export { type ClientCommand, UNDO_MANAGER, commandHeaders, commandIn } from "./history.ts";
export * from "./volumes/access.ts";
export * from "./volumes/backup-verdict.ts";
export * from "./volumes/classes.ts";
export * from "./volumes/deleted-volumes.ts";
export * from "./volumes/driver-volumes.ts";
export * from "./volumes/folder-owners.ts";
export * from "./volumes/folders.ts";
export * from "./volumes/local-path.ts";
export * from "./volumes/patroni.ts";
export * from "./volumes/hand-over.ts";
export * from "./volumes/max-loss.ts";
export * from "./volumes/project-backups.ts";
export * from "./volumes/epochs.ts";
export * from "./volumes/record.ts";
export * from "./volumes/replacement.ts";
export * from "./volumes/set-aside.ts";
export * from "./volumes/repositories.ts";
export * from "./volumes/snapshots.ts";
export * from "./volumes/backup-rules.ts";
export * from "./credentials.ts";
export * from "./key-rotation.ts";
export * from "./web.ts";
