import {
  Affinity,
  AppArmorProfile,
  ClientIPConfig,
  ConfigMapEnvSource,
  ConfigMapProjection,
  ContainerImage,
  ContainerResizePolicy,
  ContainerResourceMetricSource,
  ContainerResourceMetricStatus,
  DaemonEndpoint,
  DaemonSetCondition,
  DaemonSetUpdateStrategy,
  DownwardAPIProjection,
  DownwardAPIVolumeFile,
  DownwardAPIVolumeSource,
  EndpointHints,
  EventSource,
  ForZone,
  HTTPHeader,
  HorizontalPodAutoscalerCondition,
  HostAlias,
  HostIP,
  JobCondition,
  LoadBalancerIngress,
  LoadBalancerStatus,
  LocalObjectReference,
  MetricStatus,
  MetricValueStatus,
  NamespaceCondition,
  NodeAffinity,
  NodeDaemonEndpoints,
  NodeSelector,
  NodeSelectorRequirement,
  NodeSelectorTerm,
  PodAffinity,
  PodAffinityTerm,
  PodAntiAffinity,
  PodDNSConfig,
  PodDNSConfigOption,
  PodIP,
  PodOS,
  PodReadinessGate,
  PodSchedulingGate,
  PreferredSchedulingTerm,
  ProjectedVolumeSource,
  ReplicaSetCondition,
  ResourceMetricStatus,
  SELinuxOptions,
  SeccompProfile,
  SecretEnvSource,
  SecretProjection,
  ServiceAccountTokenProjection,
  SessionAffinityConfig,
  SleepAction,
  StatefulSetCondition,
  StatefulSetOrdinals,
  StatefulSetUpdateStrategy,
  Sysctl,
  UncountedTerminatedPods,
  VolumeProjection,
  WeightedPodAffinityTerm,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const PROJECTED = {
  name: "Name of the object.",
  items: "Entries to project, with their paths. Default: all entries under their keys.",
  optional: "If true, the object may be missing.",
};

const ENV_SOURCE = { name: "Name of the object.", optional: "If true, the object may be missing." };

const PROFILE_TYPE = "RuntimeDefault, Unconfined, or Localhost for a profile on the node.";

const AFFINITY = {
  requiredDuringSchedulingIgnoredDuringExecution: "Rules that a node must meet. Not enforced after scheduling.",
  preferredDuringSchedulingIgnoredDuringExecution: "Weighted preferences among nodes.",
};

export const DETAIL_TEXTS: readonly Text[] = [
  text(NamespaceCondition, "A condition of a Namespace."),
  text(ReplicaSetCondition, "A condition of a ReplicaSet."),
  text(DaemonSetCondition, "A condition of a DaemonSet."),
  text(StatefulSetCondition, "A condition of a StatefulSet."),
  text(HorizontalPodAutoscalerCondition, "A condition of an autoscaler.", {
    type: "AbleToScale, ScalingActive or ScalingLimited.",
  }),
  text(JobCondition, "A condition of a Job.", {
    type: "Complete, Failed or Suspended.",
    lastProbeTime: "Time of the last check.",
  }),

  text(LocalObjectReference, "Reference to an object in the same namespace.", { name: "Name of the object." }),
  text(ConfigMapEnvSource, "Reference to a ConfigMap.", ENV_SOURCE),
  text(SecretEnvSource, "Reference to a Secret.", ENV_SOURCE),
  text(HTTPHeader, "An HTTP header.", { name: "Name of the header.", value: "Value of the header." }),
  text(SleepAction, "Waits.", { seconds: "Duration in seconds." }),
  text(SeccompProfile, "Seccomp profile, which filters system calls.", {
    type: PROFILE_TYPE,
    localhostProfile: "Path of a Localhost profile, relative to the node's profile directory.",
  }),
  text(AppArmorProfile, "AppArmor profile.", {
    type: PROFILE_TYPE,
    localhostProfile: "Name of a Localhost profile, which must be loaded on the node.",
  }),
  text(SELinuxOptions, "SELinux context.", {
    user: "SELinux user.",
    role: "SELinux role.",
    type: "SELinux type.",
    level: "SELinux level.",
  }),
  text(ContainerResizePolicy, "Handling of resource changes of a running container.", {
    resourceName: "cpu or memory.",
    restartPolicy: "NotRequired or RestartContainer.",
  }),

  text(Affinity, "Scheduling rules for nodes and other Pods.", {
    nodeAffinity: "Rules for labels of nodes.",
    podAffinity: "Schedules the Pod near other Pods.",
    podAntiAffinity: "Schedules the Pod away from other Pods.",
  }),
  text(NodeAffinity, "Scheduling rules for nodes.", AFFINITY),
  text(NodeSelector, "Selects nodes.", { nodeSelectorTerms: "Terms of which at least one must match." }),
  text(NodeSelectorTerm, "Matches nodes that meet all requirements.", {
    matchExpressions: "Requirements for labels.",
    matchFields: "Requirements for fields. Only metadata.name is supported.",
  }),
  text(NodeSelectorRequirement, "Requirement for a label or field.", {
    key: "Label or field.",
    operator: "In, NotIn, Exists, DoesNotExist, Gt or Lt.",
    values: "Values to compare with. One integer for Gt and Lt, empty for Exists and DoesNotExist.",
  }),
  text(PreferredSchedulingTerm, "Weighted preference for nodes.", {
    weight: "Weight from 1 to 100.",
    preference: "Selects the preferred nodes.",
  }),
  text(PodAffinity, "Rules for scheduling near other Pods.", AFFINITY),
  text(PodAntiAffinity, "Rules for scheduling away from other Pods.", AFFINITY),
  text(WeightedPodAffinityTerm, "Weighted rule for other Pods.", {
    weight: "Weight from 1 to 100.",
    podAffinityTerm: "Selects the Pods and the topology.",
  }),
  text(PodAffinityTerm, "Selects Pods in a topology domain.", {
    labelSelector: "Labels of the Pods.",
    namespaces: "Namespaces of the Pods. Default: the Pod's own.",
    namespaceSelector: "Labels of the Pods' namespaces.",
    topologyKey: "Node label whose values are the topology domains, such as kubernetes.io/hostname.",
    matchLabelKeys: "Labels whose values must equal those of this Pod.",
    mismatchLabelKeys: "Labels whose values must differ from those of this Pod.",
  }),

  text(HostAlias, "An entry of /etc/hosts.", { ip: "IP address.", hostnames: "Host names of the address." }),
  text(PodDNSConfig, "Additional DNS settings of a Pod.", {
    nameservers: "IP addresses of DNS servers.",
    searches: "Search domains for host names.",
    options: "Resolver options.",
  }),
  text(PodDNSConfigOption, "A resolver option.", { name: "Name of the option.", value: "Value of the option." }),
  text(PodReadinessGate, "Additional condition for the readiness of a Pod.", {
    conditionType: "Type of the condition, which an external controller sets.",
  }),
  text(PodSchedulingGate, "Blocks the scheduling of a Pod until it is removed.", { name: "Name of the gate." }),
  text(PodOS, "Operating system of a Pod.", { name: "linux." }),
  text(Sysctl, "A kernel parameter.", { name: "Name of the parameter.", value: "Value of the parameter." }),
  text(PodIP, "An IP address of a Pod.", { ip: "IP address." }),
  text(HostIP, "An IP address of a node.", { ip: "IP address." }),

  text(ProjectedVolumeSource, "Volume with files from several sources.", {
    sources: "Sources of the files.",
    defaultMode: "File permissions. Default: 0644.",
  }),
  text(VolumeProjection, "Source of files in a projected volume. Exactly one field must be set.", {
    secret: "Entries of a Secret.",
    configMap: "Entries of a ConfigMap.",
    downwardAPI: "Fields of the Pod.",
    serviceAccountToken: "Token of the Pod's ServiceAccount.",
  }),
  text(SecretProjection, "Files with the entries of a Secret.", PROJECTED),
  text(ConfigMapProjection, "Files with the entries of a ConfigMap.", PROJECTED),
  text(DownwardAPIProjection, "Files with fields of the Pod.", { items: "List of files." }),
  text(ServiceAccountTokenProjection, "File with a token of the Pod's ServiceAccount.", {
    audience: "Recipient that accepts the token. Default: the API server.",
    expirationSeconds: "Lifetime of the token in seconds. It is renewed before it expires. Default: 3600.",
    path: "Path of the file.",
  }),
  text(DownwardAPIVolumeSource, "Volume with fields of the Pod.", {
    items: "List of files.",
    defaultMode: "File permissions. Default: 0644.",
  }),
  text(DownwardAPIVolumeFile, "File with a field of the Pod.", {
    path: "Path of the file.",
    fieldRef: "Field of the Pod, such as metadata.labels.",
    resourceFieldRef: "Resource request or limit of a container.",
    mode: "File permissions.",
  }),

  text(DaemonSetUpdateStrategy, "Strategy for updates of Pods.", {
    type: "RollingUpdate replaces Pods automatically, OnDelete after they are deleted.",
    rollingUpdate: "Settings of the type RollingUpdate.",
  }),
  text(StatefulSetUpdateStrategy, "Strategy for updates of Pods.", {
    type: "RollingUpdate replaces Pods in reverse order, OnDelete after they are deleted.",
    rollingUpdate: "Settings of the type RollingUpdate.",
  }),
  text(StatefulSetOrdinals, "Numbering of Pods.", { start: "Ordinal of the first Pod. Default: 0." }),
  text(UncountedTerminatedPods, "Finished Pods that the Job's counters do not include yet.", {
    succeeded: "UIDs of succeeded Pods.",
    failed: "UIDs of failed Pods.",
  }),

  text(SessionAffinityConfig, "Settings of the session affinity.", { clientIP: "Settings of the type ClientIP." }),
  text(ClientIPConfig, "Settings of the ClientIP affinity.", {
    timeoutSeconds: "Seconds after the last connection at which the affinity ends. Default: 10800.",
  }),
  text(LoadBalancerStatus, "State of a load balancer.", { ingress: "Addresses of the load balancer." }),
  text(LoadBalancerIngress, "Address of a load balancer.", {
    ip: "IP address.",
    hostname: "DNS name.",
    ipMode: "VIP or Proxy.",
    ports: "State of each port.",
  }),
  text(EndpointHints, "Clients that should use an endpoint.", {
    forZones: "Zones of the clients.",
    forNodes: "Nodes of the clients.",
  }),
  text(ForZone, "A zone.", { name: "Name of the zone." }),

  text(EventSource, "Component that reported an event.", {
    component: "Name of the component.",
    host: "Node of the component.",
  }),
  text(NodeDaemonEndpoints, "Ports of the node's agent.", { kubeletEndpoint: "Port of the API." }),
  text(DaemonEndpoint, "A port.", { Port: "Port number." }),
  text(ContainerImage, "An image on a node.", { names: "Names of the image.", sizeBytes: "Size in bytes." }),

  text(ContainerResourceMetricSource, "CPU or memory usage of one container in each Pod.", {
    name: "cpu or memory.",
    container: "Name of the container.",
    target: "Target value.",
  }),
  text(MetricStatus, "Current value of a metric.", {
    type: "Resource or ContainerResource.",
    resource: "Value of type Resource.",
    containerResource: "Value of type ContainerResource.",
    object: "Value of type Object.",
    pods: "Value of type Pods.",
    external: "Value of type External.",
  }),
  text(ResourceMetricStatus, "Current usage of the Pods.", { name: "cpu or memory.", current: "Current value." }),
  text(ContainerResourceMetricStatus, "Current usage of one container in each Pod.", {
    name: "cpu or memory.",
    container: "Name of the container.",
    current: "Current value.",
  }),
  text(MetricValueStatus, "Current value of a metric.", {
    averageUtilization: "Usage of all Pods in percent of their requests.",
    averageValue: "Average per Pod.",
    value: "Total value.",
  }),
];
