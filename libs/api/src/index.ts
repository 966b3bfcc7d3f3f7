/**
 * The kinds of the Kubernetes API, and the functions on their objects and values. Pure: no I/O and no clock.
 *
 * `groups/` declares each kind once, as a schema (value) and a type of the same name.
 */
export { parseDuration } from "@trireme/cel";
export * from "./annotations.ts";
export { channelState } from "./groups/trireme/channel-state.ts";
export * from "./kinds.ts";
export * from "./manifests.ts";
export * from "./resources.ts";
export { type Behavior, behavior, groupKind } from "./behavior/behavior.ts";
export {
  ANNOTATIONS_BYTES,
  immutable,
  validateMetadata,
  validateMetadataUpdate,
  validateSelector,
} from "./behavior/metadata.ts";
export { behaviorOf } from "./behaviors.ts";
export {
  BUILT_IN,
  type DiscoveredResource,
  type DiscoveredVersion,
  type GroupVersion,
  ResourceCatalog,
  type ServedGroups,
} from "./catalog.ts";
export { SCALE_DOWN_DEFAULTS, SCALE_UP_DEFAULTS } from "./groups/autoscaling/defaults.ts";
export * from "./groups/core/nodes/address.ts";
export { podPrinter, summarizePod } from "./groups/core/pods/columns.ts";
export { containersOf, podImages } from "./groups/core/pods/containers.ts";
export { type KeyedSelector, mergeLabelKeys, withMergedLabelKeys } from "./groups/core/pods/label-keys.ts";
export { isPodReady, isPodTerminal, isPodUnschedulable } from "./groups/core/pods/phase.ts";
export { qosClassOf } from "./groups/core/pods/qos.ts";
export * from "./groups/core/pods/references.ts";
export {
  RESIZE_IN_PROGRESS,
  RESIZE_PENDING,
  containerStatusOf,
  withAccountedResources,
  withResources,
} from "./groups/core/pods/resize.ts";
export * from "./groups/core/pods/ulimits.ts";
export * from "./groups/core/quota/amounts.ts";
export { quotaSelects } from "./groups/core/quota/scopes.ts";
export { endOfQuotaUsage, missingQuotaAmounts, quotaUsage } from "./groups/core/quota/usage.ts";
export * from "./groups/networking/annotations.ts";
export { aggregatedRules } from "./groups/rbac/aggregation.ts";
export * from "./groups/scheduling/priority.ts";
export * from "./groups/storage/csi.ts";
export * from "./groups/storage/default-class.ts";
export * from "./groups/core/volumes/claim-status.ts";
export * from "./groups/core/volumes/data-schema.ts";
export { findCondition, isConditionTrue } from "./objects/conditions.ts";
export { controllerOf } from "./objects/controller-of.ts";
export type { LabelRequirement, Labels } from "./objects/selector-matcher.ts";
export * from "./objects/selectors.ts";
export { HTTP_STATUS, alreadyExists, conflict, invalidObject, notFound, statusOf } from "./objects/status.ts";
export { safeSysctls } from "./pod-security/baseline.ts";
export type { PodLike } from "./pod-security/check.ts";
export { describeViolations, podSecurityViolations } from "./pod-security/evaluate.ts";
export {
  type LevelVersion,
  POD_SECURITY_LEVELS,
  type PodSecurityPolicy,
  formatLevel,
  isPodSecurityVersion,
  isStricter,
  podSecurityPolicy,
} from "./pod-security/policy.ts";
export * from "./pod-template.ts";
export type * from "./port.ts";
export * from "./rollouts.ts";
export { type CronSchedule, parseCronSchedule, withSundayAsZero } from "./schedule/cron.ts";
export { nextStart, passedStarts } from "./schedule/next-start.ts";
export { type OffsetAt, formatTimeIn, timeZoneOffsets } from "./schedule/time-zone.ts";
export {
  type Decoded,
  type FieldValidation,
  MAX_ELEMENTS,
  type RepeatedKeys,
  decodeStrict,
  tooManyElements,
} from "./schema/decode.ts";
export { asGoMap, stringifyObject, withGoEscapes } from "./schema/go-json.ts";
export {
  type Field,
  type Fields,
  type Message,
  type Presence,
  type Scalar,
  list,
  packageOf,
  ref,
} from "./schema/message.ts";
export { type PrinterOf, type TimedCell, cellsAt } from "./schema/printer.ts";
export {
  type ConversionWebhook,
  type CustomKind,
  type KubeObject,
  type Resource,
  type Shape,
  type Subresource,
  apiGroupOf,
  apiVersionOf,
  groupResource,
  keyOf,
  servedForm,
  splitKey,
  storedResource,
} from "./schema/resource.ts";
export { type Table, printerFor, tableFor } from "./table.ts";
export {
  type Ipv4,
  type Ipv4Cidr,
  type Ipv6Cidr,
  type Port,
  type WireguardKey,
  formatIpv4,
  ipv4Bounds,
  ipv4Contains,
  ipv4Number,
  ipv4RangeOf,
  ipv6RangeOf,
  isPublicIpv4,
  isUnicastIpv4,
  parseIpv4,
  parseIpv4Cidr,
  parseIpv4Range,
  parsePort,
  parseWireguardKey,
} from "./values/address.ts";
export { ageCell, humanAge, humanDuration } from "./values/age.ts";
export { fromBase64, toBase64 } from "./values/base64.ts";
export * from "./values/cluster-ports.ts";
export { type FieldError, Problems } from "./values/field-error.ts";
export { canonicalHost } from "./values/host-name.ts";
export { indexRanges } from "./values/index-ranges.ts";
export { allAt, fieldsOfPath, firstAt, parseJsonPath, valueAt } from "./values/json-path.ts";
export { type JsonObject, MAX_DEPTH, checkPatch, isObject, jsonEqual } from "./values/json.ts";
export { NumericMaps } from "./values/numeric-maps.ts";
export {
  dns1035LabelProblems,
  dnsLabelProblems,
  dnsSubdomainProblems,
  envNameProblems,
  labelValueProblems,
  pathSegmentProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from "./values/names.ts";
export * from "./values/quantity.ts";
export { shorten } from "./values/shorten.ts";
export { closest } from "./values/suggest.ts";
export { formatMicroTime, formatTime, parseTime } from "./values/time.ts";
export { formatWarning, parseWarnings } from "./values/warning-header.ts";
export { YAML_OPTIONS, repeatedKeys } from "./values/yaml.ts";
export {
  claimsOf,
  finishedCondition,
  isFailedJob,
  cronJobOfRun,
  isManualRun,
  manualRun,
  podSpecOf,
  podTemplateOf,
  scheduleOf,
} from "./workloads.ts";
