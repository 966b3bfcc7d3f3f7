import {
  Deployment,
  DeploymentCondition,
  DeploymentSpec,
  DeploymentStatus,
  DeploymentStrategy,
  PodTemplate,
  ReplicaSet,
  ReplicaSetSpec,
  ReplicaSetStatus,
  ReplicationController,
  ReplicationControllerCondition,
  ReplicationControllerSpec,
  ReplicationControllerStatus,
  RollingUpdateDeployment,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const REPLICAS = {
  replicas: "Desired number of Pods. Default: 1.",
  selector: "Selects the Pods of the workload. Must match the labels of the template. Immutable.",
  template: "Template of the Pods.",
  minReadySeconds: "Seconds for which a new Pod must be ready to be available. Default: 0.",
};

const COUNTS = {
  replicas: "Number of Pods.",
  readyReplicas: "Number of ready Pods.",
  availableReplicas: "Number of available Pods.",
  terminatingReplicas: "Number of terminating Pods.",
};

export const WORKLOAD_TEXTS: readonly Text[] = [
  text(Deployment, "Runs a number of identical Pods and replaces them gradually when their template changes."),
  text(DeploymentSpec, "Desired state of a Deployment.", {
    ...REPLICAS,
    strategy: "Strategy for the replacement of Pods.",
    revisionHistoryLimit: "Number of old ReplicaSets to keep for rollbacks. Default: 10.",
    paused: "If true, changes of the template are not rolled out.",
    progressDeadlineSeconds: "Seconds without progress after which the rollout is reported as failed. Default: 600.",
  }),
  text(DeploymentStrategy, "Strategy for the replacement of Pods.", {
    type: "RollingUpdate replaces Pods gradually, Recreate terminates all old Pods first. Default: RollingUpdate.",
    rollingUpdate: "Settings of the type RollingUpdate.",
  }),
  text(RollingUpdateDeployment, "Settings of a rolling update.", {
    maxUnavailable: "Maximum number of unavailable Pods, as an integer or in percent, rounded down. Default: 25%.",
    maxSurge: "Maximum number of Pods above replicas, as an integer or in percent, rounded up. Default: 25%.",
  }),
  text(DeploymentStatus, "Observed state of a Deployment.", {
    ...COUNTS,
    updatedReplicas: "Number of Pods with the current template.",
    unavailableReplicas: "Number of Pods that are missing or not available.",
    collisionCount: "Number of hash collisions in the names of ReplicaSets.",
  }),
  text(DeploymentCondition, "A condition of a Deployment.", {
    type: "Available, Progressing or ReplicaFailure.",
    lastUpdateTime: "Time at which the condition was last updated.",
  }),
  text(ReplicaSet, "Runs a number of identical Pods. Usually managed by a Deployment."),
  text(ReplicaSetSpec, "Desired state of a ReplicaSet.", REPLICAS),
  text(ReplicaSetStatus, "Observed state of a ReplicaSet.", {
    ...COUNTS,
    fullyLabeledReplicas: "Number of Pods that have all labels of the template.",
  }),
  text(ReplicationController, "Runs a number of identical Pods. Deployments replace it and can update the Pods."),
  text(ReplicationControllerSpec, "Desired state of a ReplicationController.", {
    ...REPLICAS,
    selector: "Labels of the Pods. Default: the labels of the template.",
  }),
  text(ReplicationControllerStatus, "Observed state of a ReplicationController.", {
    ...COUNTS,
    fullyLabeledReplicas: "Number of Pods that have all labels of the template.",
  }),
  text(PodTemplate, "Stored template of Pods, for clients that create them.", { template: "Template of the Pods." }),
  text(ReplicationControllerCondition, "A condition of a ReplicationController."),
];
