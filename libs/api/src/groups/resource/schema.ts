/** API kinds for dynamic resource allocation: classes of devices, claims for them, and the devices of drivers. */
import {
  type Infer,
  anything,
  bool,
  inline,
  int64,
  list,
  map,
  packageOf,
  quantity,
  ref,
  str,
  templateOf,
  time,
} from "../../schema/message.ts";
import { Condition, ObjectMeta } from "../../schema/meta.ts";
import { NodeSelector } from "../core/reference-schema.ts";

const resource = packageOf("io.k8s.api.resource.v1", "resource.k8s.io", "v1");

const TAINT_EFFECTS = ["NoExecute", "NoSchedule", "None"];
const ALLOCATION_MODES = ["All", "ExactCount"];

export const CELDeviceSelector = resource("CELDeviceSelector", { expression: str(1).required() });

export const DeviceSelector = resource("DeviceSelector", { cel: ref(1, CELDeviceSelector) });
export interface DeviceSelector extends Infer<typeof DeviceSelector> {}

export const OpaqueDeviceConfiguration = resource("OpaqueDeviceConfiguration", {
  driver: str(1).required(),
  parameters: anything(2).required(),
});

export const DeviceConfiguration = resource("DeviceConfiguration", { opaque: ref(1, OpaqueDeviceConfiguration) });
export interface DeviceConfiguration extends Infer<typeof DeviceConfiguration> {}

export const DeviceClassConfiguration = resource("DeviceClassConfiguration", inline(1, DeviceConfiguration));

export const DeviceClassSpec = resource("DeviceClassSpec", {
  selectors: list(1, DeviceSelector),
  config: list(2, DeviceClassConfiguration),
  extendedResourceName: str(4).explicit(),
});

export const DeviceClass = resource.kind("DeviceClass", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, DeviceClassSpec).required(),
});
export interface DeviceClass extends Infer<typeof DeviceClass> {}

export const DeviceToleration = resource("DeviceToleration", {
  key: str(1),
  operator: str(2).oneOf("Equal", "Exists"),
  value: str(3),
  effect: str(4).oneOf(...TAINT_EFFECTS),
  tolerationSeconds: int64(5).explicit(),
});

export const CapacityRequirements = resource("CapacityRequirements", { requests: map(1, "quantity") });

export const ExactDeviceRequest = resource("ExactDeviceRequest", {
  deviceClassName: str(1).required(),
  selectors: list(2, DeviceSelector),
  allocationMode: str(3).oneOf(...ALLOCATION_MODES),
  count: int64(4),
  adminAccess: bool(5).explicit(),
  tolerations: list(6, DeviceToleration),
  capacity: ref(7, CapacityRequirements),
});
export interface ExactDeviceRequest extends Infer<typeof ExactDeviceRequest> {}

export const DeviceSubRequest = resource("DeviceSubRequest", {
  name: str(1).required(),
  deviceClassName: str(2).required(),
  selectors: list(3, DeviceSelector),
  allocationMode: str(4).oneOf(...ALLOCATION_MODES),
  count: int64(5),
  tolerations: list(6, DeviceToleration),
  capacity: ref(7, CapacityRequirements),
});

export const DeviceRequest = resource("DeviceRequest", {
  name: str(1).required(),
  exactly: ref(2, ExactDeviceRequest),
  firstAvailable: list(3, DeviceSubRequest),
});

export const DeviceConstraint = resource("DeviceConstraint", {
  requests: list(1, "string"),
  matchAttribute: str(2).explicit(),
  distinctAttribute: str(3).explicit(),
});

export const DeviceClaimConfiguration = resource("DeviceClaimConfiguration", {
  requests: list(1, "string"),
  ...inline(2, DeviceConfiguration),
});

export const DeviceClaim = resource("DeviceClaim", {
  requests: list(1, DeviceRequest),
  constraints: list(2, DeviceConstraint),
  config: list(3, DeviceClaimConfiguration),
});

export const ResourceClaimSpec = resource("ResourceClaimSpec", { devices: ref(1, DeviceClaim).neverOmitted() });
export interface ResourceClaimSpec extends Infer<typeof ResourceClaimSpec> {}

export const DeviceRequestAllocationResult = resource("DeviceRequestAllocationResult", {
  request: str(1).required(),
  driver: str(2).required(),
  pool: str(3).required(),
  device: str(4).required(),
  adminAccess: bool(5).explicit(),
  tolerations: list(6, DeviceToleration),
  bindingConditions: list(7, "string"),
  bindingFailureConditions: list(8, "string"),
  shareID: str(9).explicit(),
  consumedCapacity: map(10, "quantity"),
});

export const DeviceAllocationConfiguration = resource("DeviceAllocationConfiguration", {
  source: str(1).required().oneOf("FromClaim", "FromClass"),
  requests: list(2, "string"),
  ...inline(3, DeviceConfiguration),
});

export const DeviceAllocationResult = resource("DeviceAllocationResult", {
  results: list(1, DeviceRequestAllocationResult),
  config: list(2, DeviceAllocationConfiguration),
});

export const AllocationResult = resource("AllocationResult", {
  devices: ref(1, DeviceAllocationResult).neverOmitted(),
  nodeSelector: ref(3, NodeSelector),
  allocationTimestamp: time(5),
});

export const ResourceClaimConsumerReference = resource("ResourceClaimConsumerReference", {
  apiGroup: str(1),
  resource: str(3).required(),
  name: str(4).required(),
  uid: str(5).required(),
});

export const NetworkDeviceData = resource("NetworkDeviceData", {
  interfaceName: str(1),
  ips: list(2, "string"),
  hardwareAddress: str(3),
});

export const AllocatedDeviceStatus = resource("AllocatedDeviceStatus", {
  driver: str(1).required(),
  pool: str(2).required(),
  device: str(3).required(),
  conditions: list(4, Condition).keyed("type"),
  data: anything(5),
  networkData: ref(6, NetworkDeviceData),
  shareID: str(7).explicit(),
});

export const ResourceClaimStatus = resource("ResourceClaimStatus", {
  allocation: ref(1, AllocationResult),
  reservedFor: list(2, ResourceClaimConsumerReference).by("uid"),
  devices: list(4, AllocatedDeviceStatus).keyed("driver", "device", "pool", "shareID"),
});

/** The kind in resource.k8s.io. `ResourceClaim` is the core type with which a container refers to a claim. */
export const DeviceResourceClaim = resource.kind("ResourceClaim", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ResourceClaimSpec).required(),
  status: ref(3, ResourceClaimStatus),
});
export interface DeviceResourceClaim extends Infer<typeof DeviceResourceClaim> {}

export const ResourceClaimTemplateSpec = resource("ResourceClaimTemplateSpec", {
  metadata: templateOf(1, ObjectMeta),
  spec: ref(2, ResourceClaimSpec).required(),
});

export const ResourceClaimTemplate = resource.kind("ResourceClaimTemplate", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ResourceClaimTemplateSpec).required(),
});
export interface ResourceClaimTemplate extends Infer<typeof ResourceClaimTemplate> {}

export const DeviceAttribute = resource("DeviceAttribute", {
  int: int64(2).explicit(),
  bool: bool(3).explicit(),
  string: str(4).explicit(),
  version: str(5).explicit(),
  ints: list(6, "int64").gatedBy("DRAListTypeAttributes"),
  bools: list(7, "bool").gatedBy("DRAListTypeAttributes"),
  strings: list(8, "string").gatedBy("DRAListTypeAttributes"),
  versions: list(9, "string").gatedBy("DRAListTypeAttributes"),
});

export const CapacityRequestPolicyRange = resource("CapacityRequestPolicyRange", {
  min: quantity(1).required(),
  max: quantity(2).explicit(),
  step: quantity(3).explicit(),
});

export const CapacityRequestPolicy = resource("CapacityRequestPolicy", {
  default: quantity(1).explicit(),
  validValues: list(3, "quantity"),
  validRange: ref(4, CapacityRequestPolicyRange),
});

export const DeviceCapacity = resource("DeviceCapacity", {
  value: quantity(1).required(),
  requestPolicy: ref(2, CapacityRequestPolicy),
});

export const Counter = resource("Counter", { value: quantity(1).required() });

export const CounterSet = resource("CounterSet", { name: str(1).required(), counters: map(2, Counter).required() });

export const DeviceCounterConsumption = resource("DeviceCounterConsumption", {
  counterSet: str(1).required(),
  counters: map(2, Counter).required(),
});

export const DeviceTaint = resource("DeviceTaint", {
  key: str(1).required(),
  value: str(2),
  effect: str(3)
    .required()
    .oneOf(...TAINT_EFFECTS),
  timeAdded: time(4),
});

export const NodeAllocatableResourceMapping = resource("NodeAllocatableResourceMapping", {
  capacityKey: str(1).explicit(),
  allocationMultiplier: quantity(2).explicit(),
});

export const Device = resource("Device", {
  name: str(1).required(),
  attributes: map(2, DeviceAttribute),
  capacity: map(3, DeviceCapacity),
  consumesCounters: list(4, DeviceCounterConsumption),
  nodeName: str(5).explicit(),
  nodeSelector: ref(6, NodeSelector),
  allNodes: bool(7).explicit(),
  taints: list(8, DeviceTaint),
  bindsToNode: bool(9).explicit(),
  bindingConditions: list(10, "string"),
  bindingFailureConditions: list(11, "string"),
  allowMultipleAllocations: bool(12).explicit(),
  nodeAllocatableResourceMappings: map(13, NodeAllocatableResourceMapping).gatedBy("DRANodeAllocatableResources"),
});
export interface Device extends Infer<typeof Device> {}

export const ResourcePool = resource("ResourcePool", {
  name: str(1).required(),
  generation: int64(2).required(),
  resourceSliceCount: int64(3).required(),
});

export const ResourceSliceSpec = resource("ResourceSliceSpec", {
  driver: str(1).required(),
  pool: ref(2, ResourcePool).required(),
  nodeName: str(3).explicit(),
  nodeSelector: ref(4, NodeSelector),
  allNodes: bool(5).explicit(),
  devices: list(6, Device),
  perDeviceNodeSelection: bool(7).explicit(),
  sharedCounters: list(8, CounterSet),
});

export const ResourceSlice = resource.kind("ResourceSlice", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ResourceSliceSpec).required(),
});
export interface ResourceSlice extends Infer<typeof ResourceSlice> {}
