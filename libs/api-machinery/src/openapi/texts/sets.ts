import {
  ControllerRevision,
  DaemonSet,
  DaemonSetSpec,
  DaemonSetStatus,
  RollingUpdateDaemonSet,
  RollingUpdateStatefulSetStrategy,
  StatefulSet,
  StatefulSetSpec,
  StatefulSetStatus,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const SET = {
  selector: "Selects the Pods of the set. Must match the labels of the template. Immutable.",
  minReadySeconds: "Seconds for which a new Pod must be ready to be available. Default: 0.",
  revisionHistoryLimit: "Number of old revisions to keep for rollbacks. Default: 10.",
};

const COLLISIONS = "Number of hash collisions in the names of revisions.";

export const SET_TEXTS: readonly Text[] = [
  text(DaemonSet, "Runs a Pod on each matching node."),
  text(DaemonSetSpec, "Desired state of a DaemonSet.", {
    ...SET,
    template: "Template of the Pods. Its node selector and affinity select the nodes.",
    updateStrategy: "Strategy for updates of Pods.",
  }),
  text(RollingUpdateDaemonSet, "Settings of a rolling update.", {
    maxUnavailable: "Maximum number of nodes without an available Pod, as an integer or in percent. Default: 1.",
    maxSurge: "Maximum number of nodes with both an old and a new Pod, as an integer or in percent. Default: 0.",
  }),
  text(DaemonSetStatus, "Observed state of a DaemonSet.", {
    desiredNumberScheduled: "Number of nodes that should run the Pod.",
    currentNumberScheduled: "Number of these nodes that run the Pod.",
    numberMisscheduled: "Number of nodes that run the Pod, but should not.",
    numberReady: "Number of nodes with a ready Pod.",
    numberAvailable: "Number of nodes with an available Pod.",
    numberUnavailable: "Number of nodes that should have an available Pod, but do not.",
    updatedNumberScheduled: "Number of nodes with a Pod of the current template.",
    collisionCount: COLLISIONS,
  }),
  text(StatefulSet, "Runs Pods with stable names, DNS names and storage, in order."),
  text(StatefulSetSpec, "Desired state of a StatefulSet.", {
    ...SET,
    replicas: "Desired number of Pods. Default: 1.",
    template: "Template of the Pods.",
    serviceName: "Headless Service that gives the Pods DNS names.",
    podManagementPolicy: "OrderedReady starts and terminates Pods one after the other, Parallel all at once.",
    updateStrategy: "Strategy for updates of Pods.",
    ordinals: "Numbering of the Pods.",
    volumeClaimTemplates: "Templates of claims. Each Pod gets its own claims.",
    persistentVolumeClaimRetentionPolicy: "Whether claims are deleted when the set is deleted or scaled down.",
  }),
  text(RollingUpdateStatefulSetStrategy, "Settings of a rolling update.", {
    partition: "Pods with a lower ordinal are not updated. Default: 0.",
    maxUnavailable: "Maximum number of unavailable Pods during an update, as an integer or in percent. Default: 1.",
  }),
  text(ControllerRevision, "Snapshot of the template of a StatefulSet or DaemonSet.", {
    data: "The template.",
    revision: "Revision number.",
  }),
  text(StatefulSetStatus, "Observed state of a StatefulSet.", {
    replicas: "Number of Pods.",
    readyReplicas: "Number of ready Pods.",
    availableReplicas: "Number of available Pods.",
    currentReplicas: "Number of Pods of currentRevision.",
    updatedReplicas: "Number of Pods of updateRevision.",
    currentRevision: "Revision before the current update.",
    updateRevision: "Revision of the current template.",
    collisionCount: COLLISIONS,
  }),
];
