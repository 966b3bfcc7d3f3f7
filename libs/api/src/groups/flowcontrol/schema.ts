/** FlowSchemas and PriorityLevelConfigurations. */
import { type Infer, bool, int32, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const flowcontrol = packageOf("io.k8s.api.flowcontrol.v1", "flowcontrol.apiserver.k8s.io", "v1");

export const UserSubject = flowcontrol("UserSubject", { name: str(1).required() });
export const GroupSubject = flowcontrol("GroupSubject", { name: str(1).required() });
export const ServiceAccountSubject = flowcontrol("ServiceAccountSubject", {
  namespace: str(1).required(),
  name: str(2).required(),
});

export const FlowSubject = flowcontrol("Subject", {
  kind: str(1).oneOf("Group", "ServiceAccount", "User").required(),
  user: ref(2, UserSubject),
  group: ref(3, GroupSubject),
  serviceAccount: ref(4, ServiceAccountSubject),
});

export const ResourcePolicyRule = flowcontrol("ResourcePolicyRule", {
  verbs: list(1, "string").set().required(),
  apiGroups: list(2, "string").set().required(),
  resources: list(3, "string").set().required(),
  clusterScope: bool(4),
  namespaces: list(5, "string").set(),
});

export const NonResourcePolicyRule = flowcontrol("NonResourcePolicyRule", {
  verbs: list(1, "string").set().required(),
  nonResourceURLs: list(6, "string").set().required(),
});

export const PolicyRulesWithSubjects = flowcontrol("PolicyRulesWithSubjects", {
  subjects: list(1, FlowSubject).required(),
  resourceRules: list(2, ResourcePolicyRule),
  nonResourceRules: list(3, NonResourcePolicyRule),
});

export const PriorityLevelConfigurationReference = flowcontrol("PriorityLevelConfigurationReference", {
  name: str(1).required(),
});

export const FlowDistinguisherMethod = flowcontrol("FlowDistinguisherMethod", {
  type: str(1).oneOf("ByNamespace", "ByUser").required(),
});

export const FlowSchemaSpec = flowcontrol("FlowSchemaSpec", {
  priorityLevelConfiguration: ref(1, PriorityLevelConfigurationReference).required(),
  matchingPrecedence: int32(2).neverOmitted(),
  distinguisherMethod: ref(3, FlowDistinguisherMethod),
  rules: list(4, PolicyRulesWithSubjects),
});

const condition = {
  type: str(1),
  status: str(2),
  lastTransitionTime: time(3),
  reason: str(4),
  message: str(5),
};
export const FlowSchemaCondition = flowcontrol("FlowSchemaCondition", condition);
export const PriorityLevelConfigurationCondition = flowcontrol("PriorityLevelConfigurationCondition", condition);

export const FlowSchemaStatus = flowcontrol("FlowSchemaStatus", {
  conditions: list(1, FlowSchemaCondition).by("type"),
});

export const FlowSchema = flowcontrol.kind("FlowSchema", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, FlowSchemaSpec).always(),
  status: ref(3, FlowSchemaStatus),
});
export interface FlowSchema extends Infer<typeof FlowSchema> {}

export const QueuingConfiguration = flowcontrol("QueuingConfiguration", {
  queues: int32(1).neverOmitted(),
  handSize: int32(2).neverOmitted(),
  queueLengthLimit: int32(3).neverOmitted(),
});

export const LimitResponse = flowcontrol("LimitResponse", {
  type: str(1).oneOf("Queue", "Reject").required(),
  queuing: ref(2, QueuingConfiguration),
});

export const LimitedPriorityLevelConfiguration = flowcontrol("LimitedPriorityLevelConfiguration", {
  nominalConcurrencyShares: int32(1).explicit(),
  limitResponse: ref(2, LimitResponse),
  lendablePercent: int32(3).explicit(),
  borrowingLimitPercent: int32(4).explicit(),
});

export const ExemptPriorityLevelConfiguration = flowcontrol("ExemptPriorityLevelConfiguration", {
  nominalConcurrencyShares: int32(1).explicit(),
  lendablePercent: int32(2).explicit(),
});

export const PriorityLevelConfigurationSpec = flowcontrol("PriorityLevelConfigurationSpec", {
  type: str(1).oneOf("Exempt", "Limited").required(),
  limited: ref(2, LimitedPriorityLevelConfiguration),
  exempt: ref(3, ExemptPriorityLevelConfiguration),
});

export const PriorityLevelConfigurationStatus = flowcontrol("PriorityLevelConfigurationStatus", {
  conditions: list(1, PriorityLevelConfigurationCondition).by("type"),
});

export const PriorityLevelConfiguration = flowcontrol.kind("PriorityLevelConfiguration", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, PriorityLevelConfigurationSpec).always(),
  status: ref(3, PriorityLevelConfigurationStatus),
});
export interface PriorityLevelConfiguration extends Infer<typeof PriorityLevelConfiguration> {}
