import { type Behavior, groupKind } from "./behavior/behavior.ts";
import { ADMISSIONREGISTRATION_BEHAVIORS } from "./groups/admissionregistration/behavior.ts";
import { APIEXTENSIONS_BEHAVIORS } from "./groups/apiextensions/behavior.ts";
import { APIREGISTRATION_BEHAVIORS } from "./groups/apiregistration/behavior.ts";
import { APPS_BEHAVIORS } from "./groups/apps/behavior.ts";
import { AUTOSCALING_BEHAVIORS } from "./groups/autoscaling/behavior.ts";
import { BATCH_BEHAVIORS } from "./groups/batch/behavior.ts";
import { CERTIFICATES_BEHAVIORS } from "./groups/certificates/behavior.ts";
import { COORDINATION_BEHAVIORS } from "./groups/coordination/behavior.ts";
import { CORE_BEHAVIORS } from "./groups/core/behavior.ts";
import { CORE_NODE_BEHAVIORS } from "./groups/core/nodes/behavior.ts";
import { CORE_POD_BEHAVIORS } from "./groups/core/pods/behavior.ts";
import { CORE_QUOTA_BEHAVIORS } from "./groups/core/quota/behavior.ts";
import { CORE_SERVICE_BEHAVIORS } from "./groups/core/services/behavior.ts";
import { CORE_VOLUME_BEHAVIORS } from "./groups/core/volumes/behavior.ts";
import { DISCOVERY_BEHAVIORS } from "./groups/discovery/behavior.ts";
import { FLOWCONTROL_BEHAVIORS } from "./groups/flowcontrol/behavior.ts";
import { NETWORKING_BEHAVIORS } from "./groups/networking/behavior.ts";
import { NODE_BEHAVIORS } from "./groups/node/behavior.ts";
import { POLICY_BEHAVIORS } from "./groups/policy/behavior.ts";
import { RBAC_BEHAVIORS } from "./groups/rbac/behavior.ts";
import { RESOURCE_BEHAVIORS } from "./groups/resource/behavior.ts";
import { SCHEDULING_BEHAVIORS } from "./groups/scheduling/behavior.ts";
import { STORAGE_BEHAVIORS } from "./groups/storage/behavior.ts";
import { TRIREME_BEHAVIORS } from "./groups/trireme/behavior.ts";
import type { Resource } from "./schema/resource.ts";

const BEHAVIORS: ReadonlyMap<string, Behavior> = new Map([
  ...ADMISSIONREGISTRATION_BEHAVIORS,
  ...APIEXTENSIONS_BEHAVIORS,
  ...APIREGISTRATION_BEHAVIORS,
  ...APPS_BEHAVIORS,
  ...AUTOSCALING_BEHAVIORS,
  ...BATCH_BEHAVIORS,
  ...CERTIFICATES_BEHAVIORS,
  ...COORDINATION_BEHAVIORS,
  ...CORE_BEHAVIORS,
  ...CORE_NODE_BEHAVIORS,
  ...CORE_POD_BEHAVIORS,
  ...CORE_QUOTA_BEHAVIORS,
  ...CORE_SERVICE_BEHAVIORS,
  ...CORE_VOLUME_BEHAVIORS,
  ...DISCOVERY_BEHAVIORS,
  ...FLOWCONTROL_BEHAVIORS,
  ...NETWORKING_BEHAVIORS,
  ...NODE_BEHAVIORS,
  ...POLICY_BEHAVIORS,
  ...RBAC_BEHAVIORS,
  ...RESOURCE_BEHAVIORS,
  ...SCHEDULING_BEHAVIORS,
  ...STORAGE_BEHAVIORS,
  ...TRIREME_BEHAVIORS,
]);

/** Returns the defaults, validation, warnings and columns of a built-in kind. */
export function behaviorOf(resource: Pick<Resource, "group" | "kind">): Behavior {
  return BEHAVIORS.get(groupKind(resource)) ?? {};
}
