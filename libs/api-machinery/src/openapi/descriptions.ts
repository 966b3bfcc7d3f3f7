import type { Message } from "@trireme/api";
import { ACCESS_TEXTS } from "./texts/access.ts";
import { APIEXTENSIONS_TEXTS } from "./texts/apiextensions.ts";
import { AUTHORIZATION_TEXTS } from "./texts/authorization.ts";
import { AUTOSCALING_TEXTS } from "./texts/autoscaling.ts";
import { BATCH_TEXTS } from "./texts/batch.ts";
import { CERTIFICATE_TEXTS } from "./texts/certificates.ts";
import { CLUSTER_TEXTS } from "./texts/cluster.ts";
import { CONTAINER_TEXTS } from "./texts/container.ts";
import { DETAIL_TEXTS } from "./texts/details.ts";
import { DEVICE_TEXTS } from "./texts/devices.ts";
import { META_TEXTS } from "./texts/meta.ts";
import { NETWORKING_TEXTS } from "./texts/networking.ts";
import { POD_TEXTS } from "./texts/pod.ts";
import { REQUEST_POLICY_TEXTS } from "./texts/policies.ts";
import { POLICY_TEXTS } from "./texts/policy.ts";
import { QUOTA_TEXTS } from "./texts/quota.ts";
import { SCHEDULING_TEXTS } from "./texts/scheduling.ts";
import { SET_TEXTS } from "./texts/sets.ts";
import { DRIVER_TEXTS } from "./texts/storage-drivers.ts";
import { STORAGE_TEXTS } from "./texts/storage.ts";
import type { Text } from "./texts/text.ts";
import { WORKLOAD_TEXTS } from "./texts/workloads.ts";

const texts: ReadonlyMap<Message, Text> = new Map(
  [
    META_TEXTS,
    WORKLOAD_TEXTS,
    SET_TEXTS,
    BATCH_TEXTS,
    POD_TEXTS,
    CONTAINER_TEXTS,
    CLUSTER_TEXTS,
    AUTOSCALING_TEXTS,
    STORAGE_TEXTS,
    POLICY_TEXTS,
    QUOTA_TEXTS,
    SCHEDULING_TEXTS,
    NETWORKING_TEXTS,
    REQUEST_POLICY_TEXTS,
    DRIVER_TEXTS,
    DEVICE_TEXTS,
    CERTIFICATE_TEXTS,
    AUTHORIZATION_TEXTS,
    DETAIL_TEXTS,
    ACCESS_TEXTS,
    APIEXTENSIONS_TEXTS,
  ]
    .flat()
    .map((text) => [text.message, text]),
);

/** Descriptions of the fields common to all kinds. */
const OBJECT: Readonly<Record<string, string>> = {
  apiVersion: "API version of the object's schema.",
  kind: "Kind of the object.",
  metadata: "Standard object metadata.",
  spec: "Desired state of the object.",
  status: "Observed state of the object. Set by the cluster.",
  items: "Objects in the list.",
};

/** Descriptions of the fields common to all condition types. */
const CONDITION: Readonly<Record<string, string>> = {
  type: "Type of the condition.",
  status: "True, False or Unknown.",
  reason: "Reason for the status in CamelCase.",
  message: "Description of the status.",
  lastTransitionTime: "Time at which the status last changed.",
};

/** Descriptions of the fields common to all status types. */
const STATUS: Readonly<Record<string, string>> = {
  conditions: "Current conditions.",
  observedGeneration: "Generation of the object to which this status applies.",
};

/** Returns the type description shown by `kubectl explain`. */
export function describeMessage(message: Message): string | undefined {
  return texts.get(message)?.about;
}

/** Returns the field description shown by `kubectl explain`. */
export function describeField(message: Message, field: string): string | undefined {
  const isCondition = message.name.endsWith("Condition");
  const common = message.kind !== undefined ? OBJECT : isCondition ? { ...CONDITION, ...STATUS } : STATUS;
  return texts.get(message)?.fields[field] ?? common[field];
}
