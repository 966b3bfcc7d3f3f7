/** The kinds of the core group that have no folder of their own. */
import {
  type Infer,
  bool,
  int32,
  int64,
  list,
  map,
  microTime,
  packageOf,
  ref,
  str,
  time,
} from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";
import { PodTemplateSpec } from "./pods/schema.ts";
import { LocalObjectReference, ObjectReference } from "./reference-schema.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const NamespaceSpec = core("NamespaceSpec", {
  finalizers: list(1, "string"),
});

export const NamespaceCondition = core("NamespaceCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastTransitionTime: time(4),
  reason: str(5),
  message: str(6),
});
export interface NamespaceCondition extends Infer<typeof NamespaceCondition> {}

export const NamespaceStatus = core("NamespaceStatus", {
  phase: str(1),
  conditions: list(2, NamespaceCondition).by("type"),
});

export const Namespace = core.kind("Namespace", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, NamespaceSpec),
  status: ref(3, NamespaceStatus),
});
export interface Namespace extends Infer<typeof Namespace> {}

export const ConfigMap = core.kind("ConfigMap", {
  metadata: ref(1, ObjectMeta).always(),
  data: map(2, "string"),
  binaryData: map(3, "bytes"),
  immutable: bool(4).explicit(),
});
export interface ConfigMap extends Infer<typeof ConfigMap> {}

export const Secret = core.kind("Secret", {
  metadata: ref(1, ObjectMeta).always(),
  data: map(2, "bytes"),
  type: str(3),
  stringData: map(4, "string"),
  immutable: bool(5).explicit(),
});
export interface Secret extends Infer<typeof Secret> {}

export const ServiceAccount = core.kind("ServiceAccount", {
  metadata: ref(1, ObjectMeta).always(),
  secrets: list(2, ObjectReference).by("name"),
  imagePullSecrets: list(3, LocalObjectReference),
  automountServiceAccountToken: bool(4).explicit(),
});
export interface ServiceAccount extends Infer<typeof ServiceAccount> {}

export const Binding = core.kind("Binding", {
  metadata: ref(1, ObjectMeta).always(),
  target: ref(2, ObjectReference).required(),
});
export interface Binding extends Infer<typeof Binding> {}

export const EventSeries = core("EventSeries", {
  count: int32(1),
  lastObservedTime: microTime(2),
});

export const EventSource = core("EventSource", {
  component: str(1),
  host: str(2),
});

export const Event = core.kind("Event", {
  metadata: ref(1, ObjectMeta).always(),
  involvedObject: ref(2, ObjectReference).required(),
  reason: str(3),
  message: str(4),
  source: ref(5, EventSource).neverOmitted(),
  firstTimestamp: time(6),
  lastTimestamp: time(7),
  count: int32(8),
  type: str(9),
  eventTime: microTime(10),
  series: ref(11, EventSeries),
  action: str(12),
  related: ref(13, ObjectReference),
  reportingComponent: str(14).neverOmitted(),
  reportingInstance: str(15).neverOmitted(),
});
export interface Event extends Infer<typeof Event> {}

export const PodTemplate = core.kind("PodTemplate", {
  metadata: ref(1, ObjectMeta).always(),
  template: ref(2, PodTemplateSpec),
});
export interface PodTemplate extends Infer<typeof PodTemplate> {}

export const ReplicationControllerSpec = core("ReplicationControllerSpec", {
  replicas: int32(1).explicit(),
  selector: map(2, "string").atomic(),
  template: ref(3, PodTemplateSpec).explicit().always(),
  minReadySeconds: int32(4),
});

export const ReplicationControllerCondition = core("ReplicationControllerCondition", {
  type: str(1).required(),
  status: str(2).required(),
  lastTransitionTime: time(3),
  reason: str(4),
  message: str(5),
});

export const ReplicationControllerStatus = core("ReplicationControllerStatus", {
  replicas: int32(1).required(),
  fullyLabeledReplicas: int32(2),
  observedGeneration: int64(3),
  readyReplicas: int32(4),
  availableReplicas: int32(5),
  conditions: list(6, ReplicationControllerCondition).by("type"),
});

export const ReplicationController = core.kind("ReplicationController", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ReplicationControllerSpec).always(),
  status: ref(3, ReplicationControllerStatus),
});
export interface ReplicationController extends Infer<typeof ReplicationController> {}

export const ComponentCondition = core("ComponentCondition", {
  type: str(1).required(),
  status: str(2).required(),
  message: str(3),
  error: str(4),
});

export const ComponentStatus = core.kind("ComponentStatus", {
  metadata: ref(1, ObjectMeta).always(),
  conditions: list(2, ComponentCondition).by("type"),
});
export interface ComponentStatus extends Infer<typeof ComponentStatus> {}
