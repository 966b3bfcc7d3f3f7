import {
  CLUSTERROLES,
  CONFIGMAPS,
  CONTROLLERREVISIONS,
  CRONJOBS,
  CSIDRIVERS,
  CUSTOMRESOURCEDEFINITIONS,
  DAEMONSETS,
  DEPLOYMENTS,
  ENDPOINTS,
  ENDPOINTSLICES,
  EVENTS,
  type Event,
  HEALTHREPORTS,
  HORIZONTALPODAUTOSCALERS,
  INGRESSCLASSES,
  INGRESSES,
  JOBS,
  type KubeObject,
  LEASES,
  LIMITRANGES,
  NAMESPACES,
  NODERECOVERIES,
  NODES,
  NOTIFICATIONCHANNELS,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODDISRUPTIONBUDGETS,
  PODS,
  PROJECTBACKUPS,
  PROJECTCLONES,
  PROJECTRESTORES,
  PROJECTS,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  RESOURCEQUOTAS,
  RESOURCES,
  ROLEBINDINGS,
  type Resource,
  SECRETS,
  SERVICEACCOUNTS,
  SERVICES,
  STATEFULSETS,
  STORAGECLASSES,
  VOLUMEATTACHMENTS,
} from "@trireme/api";
import type { Informer, InformerFactory } from "@trireme/controller";
import { essentialMetadata, trimConfigMap, trimEvent } from "./transforms.ts";

export type Informers = ReturnType<typeof createInformers>;

const CRDS = CUSTOMRESOURCEDEFINITIONS as Resource;

const FREQUENT_REASONS = ["BackOff", "FailedScheduling"];
const WARNINGS = {
  fieldSelector: ["type=Warning", ...FREQUENT_REASONS.map((reason) => `reason!=${reason}`)].join(),
  matches: ({ type, reason = "" }: Event) => type === "Warning" && !FREQUENT_REASONS.includes(reason),
};

/** Creates the informers shared by all controllers. */
export function createInformers(factory: InformerFactory) {
  const informer = <T extends KubeObject>(resource: Resource<T>): Informer<T> => factory.informer<T>(resource);
  // Metadata only: CRD schemas can be megabytes in size, and no controller needs them.
  const definitions = factory.informer<KubeObject>(CRDS, { metadataOnly: true, transform: essentialMetadata });
  const configMaps = factory.informer(CONFIGMAPS, { transform: trimConfigMap });
  const secrets = factory.informer<KubeObject>(SECRETS, { metadataOnly: true });
  const partial = new Map<Resource, Informer<KubeObject>>([
    [CRDS, definitions],
    [SECRETS, secrets],
  ]);
  return {
    attachments: informer(VOLUMEATTACHMENTS),
    autoscalers: informer(HORIZONTALPODAUTOSCALERS),
    backups: informer(PROJECTBACKUPS),
    budgets: informer(PODDISRUPTIONBUDGETS),
    channels: informer(NOTIFICATIONCHANNELS),
    claims: informer(PERSISTENTVOLUMECLAIMS),
    classes: informer(STORAGECLASSES),
    clones: informer(PROJECTCLONES),
    clusterRoles: informer(CLUSTERROLES),
    /** Only the settings, the host records and the root CA have their data; see {@link trimConfigMap}. */
    configMaps,
    cronJobs: informer(CRONJOBS),
    daemonSets: informer(DAEMONSETS),
    deployments: informer(DEPLOYMENTS),
    drivers: informer(CSIDRIVERS),
    endpoints: informer(ENDPOINTS),
    endpointSlices: informer(ENDPOINTSLICES),
    healthReports: informer(HEALTHREPORTS),
    ingressClasses: informer(INGRESSCLASSES),
    ingresses: informer(INGRESSES),
    jobs: informer(JOBS),
    leases: informer(LEASES),
    limitRanges: informer(LIMITRANGES),
    namespaces: informer(NAMESPACES),
    nodes: informer(NODES),
    pods: informer(PODS),
    projects: informer(PROJECTS),
    quotas: informer(RESOURCEQUOTAS),
    recoveries: informer(NODERECOVERIES),
    replicaSets: informer(REPLICASETS),
    restores: informer(PROJECTRESTORES),
    replicationControllers: informer(REPLICATIONCONTROLLERS),
    revisions: informer(CONTROLLERREVISIONS),
    roleBindings: informer(ROLEBINDINGS),
    serviceAccounts: informer(SERVICEACCOUNTS),
    /** Metadata only; `readSecret` returns the data. */
    secrets,
    services: informer(SERVICES),
    statefulSets: informer(STATEFULSETS),
    volumes: informer(PERSISTENTVOLUMES),
    /** The warnings that explain a pod's failure beyond its status. */
    warnings: factory.informer<Event>(EVENTS, { ...WARNINGS, transform: trimEvent }),
    /** All resources that take part in garbage collection. Events have neither owners nor dependents. */
    collected: RESOURCES.filter((resource) => resource !== EVENTS).map((resource) => ({
      resource,
      informer: partial.get(resource) ?? informer<KubeObject>(resource),
    })),
    /** Metadata-only informer for CustomResourceDefinitions. */
    definitions,
  };
}
