/**
 * API kinds and the functions on them: decoding, defaults, validation, patches, server-side apply, discovery, OpenAPI,
 * tables. Pure: no I/O and no clock.
 *
 * Callers process a write in this order:
 *
 * - {@link decodeStrict}, for protobuf after {@link decodeProtobuf};
 * - for a patch: {@link jsonMergePatch}, {@link strategicMergePatch}, {@link jsonPatch} or {@link serverSideApply},
 *   then {@link decodeStrict} on the result;
 * - {@link applyDefaults};
 * - {@link validateCreate} or {@link validateUpdate}. {@link invalidObject} makes a 422 from their errors.
 *
 * {@link statusOf} converts any error to a Status. `src/schema` declares each kind once, as a schema (value) and a type
 * of the same name.
 */
export { AUTO_ROLLBACK } from "./auto-rollback.ts";
export * from "./address.ts";
export { resourcesInList, withVersions } from "./aggregated-resources.ts";
export { BUILT_IN, type DiscoveredVersion, ResourceCatalog, type ServedGroups } from "./catalog.ts";
export * from "./cluster-ports.ts";
export * from "./kinds.ts";
export { type KeyedSelector, mergeLabelKeys, withMergedLabelKeys } from "./label-keys.ts";
export { DNS_NAMESPACE, DNS_SERVICE, DNS_SLICE } from "./cluster-dns.ts";
export { BACKUP_SECRET } from "./settings/backup.ts";
export {
  ANNOUNCED,
  addressPool,
  announcedAddresses,
  announcedBy,
  firstFree,
  isInPool,
} from "./settings/load-balancer.ts";
export * from "./node-address.ts";
export { PODS_WITH_ADDRESS, addressView } from "./pod-addresses.ts";
export { type Field, type Fields, type Message, type Presence, type Scalar } from "./schema/message.ts";
export * from "./resources.ts";
export { type Decoded, type FieldValidation, type RepeatedKeys, decodeStrict } from "./decode.ts";
export { SCALE_DOWN_DEFAULTS, SCALE_UP_DEFAULTS } from "./defaults/autoscaling.ts";
export { compactSchema } from "./custom/compact.ts";
export { type CompiledSchema, compileSchema } from "./custom/compile.ts";
export { applySchemaDefaults } from "./custom/defaults.ts";
export { unknownSchemaFields } from "./custom/json-schema.ts";
export { pruneUnknown } from "./custom/prune.ts";
export { publishedSchema } from "./custom/publish.ts";
export { type SchemaNode } from "./custom/schema-node.ts";
export { validateCustom } from "./custom/validate.ts";
export { applyDefaults } from "./defaults/defaults.ts";
export { parseDuration } from "@trireme/cel";
export { asGoMap, stringifyObject } from "./go-json.ts";
export { withEmptyFields } from "./defaults/empty-fields.ts";
export { withoutOmittedFields } from "./defaults/omitted-fields.ts";
export { warningsFor } from "./warnings/warnings.ts";
export { type FieldError, Problems } from "./validate/field-error.ts";
export { validateCreate, validateUpdate, validationSteps } from "./validate/validate.ts";
export { HTTP_STATUS, alreadyExists, conflict, invalidObject, notFound, statusOf } from "./status.ts";
export { decodeProtobuf, isProtobuf } from "./protobuf/decode.ts";
export { encodeProtobuf, protobufListHead, protobufListItem, protobufWatchEvent } from "./protobuf/encode.ts";
export { jsonMergePatch } from "./patch/json.ts";
export { jsonPatch } from "./patch/json-patch.ts";
export { strategicMergePatch } from "./patch/strategic.ts";
export { type ApplyRequest, serverSideApply, trackScale, trackUpdate } from "./apply/apply.ts";
export { ANNOTATIONS_BYTES } from "./validate/metadata.ts";
export { validateStatus } from "./validate/status.ts";
export { MAX_MANAGER_LENGTH } from "./apply/ownership.ts";
export { customResourcesOf } from "./custom-resources/resources.ts";
export { CLEANUP_FINALIZER, withDefinitionStatus, withTerminating } from "./custom-resources/status.ts";
export { allAt, parseJsonPath, valueAt } from "./custom-resources/json-path.ts";
export { aggregatedDiscovery, apiGroup, apiGroupList, apiResourceList, apiVersions } from "./discovery.ts";
export { openApiV3, openApiV3Index } from "./openapi/openapi.ts";
export { openApiV2, openApiV2Protobuf } from "./openapi/v2.ts";
export { humanAge, humanDuration } from "./table/age.ts";
export { summarizePod } from "./table/pod.ts";
export { type Table, tableFor } from "./table/table.ts";
export * from "./depends-on.ts";
export * from "./endpoint-weights.ts";
export * from "./ingress/class.ts";
export * from "./ingress/plan.ts";
export * from "./ingress/htpasswd.ts";
export {
  type IngressOptions,
  NGINX_PREFIX,
  PROXY_PREFIX,
  type Rewrite,
  parseIngressOptions,
  parseSourceRange,
} from "./ingress/options.ts";
export { MAX_REQUEST_PATH } from "./ingress/regex.ts";
export {
  ANY_HOST,
  type CookieName,
  type HeaderValue,
  type HostPattern,
  OTHER_HOSTS,
  type PlainPath,
  type UrlPath,
  type UrlVariable,
  wildcardOf,
} from "./ingress/text.ts";
export { indexRanges } from "./index-ranges.ts";
export { AGENT_RESTARTING, NODE_SHUTTING_DOWN, isAgentRestarting, isShuttingDown } from "./node-shutdown.ts";
export { FENCED_PODS, fencedPodsOf, fencedPodsValue, fencingPeriodOf, outageOf } from "./fencing.ts";
export { apiGroupOf, findCondition, isConditionTrue } from "./resource.ts";
export { controllerOf } from "./controller-of.ts";
export { isPodReady, isPodTerminal } from "./pod-phase.ts";
export {
  RESIZE_IN_PROGRESS,
  RESIZE_PENDING,
  containerStatusOf,
  withAccountedResources,
  withResources,
} from "./pod-resize.ts";
export { qosClassOf } from "./qos.ts";
export * from "./priority.ts";
export { accessValues } from "./rules/access-checks.ts";
export { compileConditions, compilePolicy } from "./rules/admission-rules.ts";
export { withTypeChecking } from "./rules/type-checking.ts";
export { RuleBudget } from "./rules/budget.ts";
export {
  type PolicyResult,
  type PolicyViolation,
  type RuleValues,
  conditionsHold,
  evaluatePolicy,
} from "./rules/evaluate-policy.ts";
export {
  AUDIT_PATH,
  type AuditEvent,
  type AuditObjectRef,
  type AuditQuery,
  type AuditSearchResult,
  type AuditStage,
  type AuditUser,
  isRefusal,
  matchesAuditQuery,
} from "./server-config/audit-event.ts";
export {
  type AuditPolicy,
  DEFAULT_AUDIT_POLICY,
  evaluateAuditPolicy,
  readAuditPolicy,
} from "./server-config/audit-policy.ts";
export {
  type JwtAuthenticator,
  type JwtIssuer,
  readAuthenticationConfig,
} from "./server-config/authentication-config.ts";
export { mapClaims } from "./server-config/map-claims.ts";
export * from "./pod-references.ts";
export * from "./quantity.ts";
export * from "./quota/amounts.ts";
export { quotaSelects } from "./quota/scopes.ts";
export { endOfQuotaUsage, missingQuotaAmounts, quotaUsage } from "./quota/usage.ts";
export { CONTROLLER_ACCOUNTS, type ControllerAccount, aggregatedRules, controllerUser } from "./rbac.ts";
export * from "./selectors.ts";
export { type CronSchedule, parseCronSchedule } from "./schedule/cron.ts";
export { nextStart, passedStarts } from "./schedule/next-start.ts";
export { type OffsetAt, formatTimeIn, timeZoneOffsets } from "./schedule/time-zone.ts";
export * from "./storage-class.ts";
export * from "./volume-task.ts";
export * from "./deleted-volumes.ts";
export { UNDO_MANAGER } from "./undo-manager.ts";
export { formatMicroTime, formatTime, parseTime } from "./time.ts";
export { fromBase64, toBase64 } from "./base64.ts";
export * from "./compose.ts";
export { parseWarnings } from "./warnings.ts";
export { STOPPED, claimsOf, containersOf, finishedCondition, isFailedJob, isStopped, podSpecOf } from "./workloads.ts";
export { jsonEqual } from "./patch/value.ts";
export * from "./ulimits.ts";
export * from "./compose-releases.ts";
export * from "./published-ports.ts";
export * from "./published-urls.ts";
export * from "./rollouts.ts";
export { dnsLabelProblems, envNameProblems, qualifiedNameProblems } from "./validate/names.ts";
export {
  type LevelVersion,
  type PodSecurityPolicy,
  formatLevel,
  isStricter,
  podSecurityPolicy,
} from "./pod-security/policy.ts";
export { type PodLike } from "./pod-security/check.ts";
export { safeSysctls } from "./pod-security/baseline.ts";
export { describeViolations, podSecurityViolations } from "./pod-security/evaluate.ts";
export {
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  defaultPodSecurity,
  describeClusterSettings,
  isSettingsConfigMap,
  validateClusterSettings,
} from "./settings/settings.ts";
export { isImageName, referenceOf, registryHost, registryOf, repositoryOf } from "./images/image-name.ts";
export {
  IMAGES_RESOURCE,
  IMAGE_API_PATH,
  type InspectRequest,
  type InspectedImage,
  type Inspection,
  type NodeInspectRequest,
  type NodeInspection,
  PROJECT_IMAGES_PATH,
  type ProjectImageList,
  isBuiltInImage,
  isPinnedImageName,
  pinnedImageName,
  projectImageName,
  projectOfImage,
  shownImageName,
} from "./images/project-images.ts";
export { IMAGES_PATH, MAX_BLOB_PART, PUSHED_IMAGES_CONFIGMAP, pushedImages } from "./images/pushed-images.ts";
export { type FirewallChain, NETWORK_CHECK_PATH, type NetworkCheck, type PathResult } from "./network-check.ts";
export { type EvictionSignal, type EvictionThreshold, evictionThresholds } from "./settings/eviction.ts";
export type { RegistrySetting } from "./settings/registries.ts";
export type { StubDomain } from "./settings/stub-domains.ts";
export { YAML_OPTIONS, repeatedKeys } from "./yaml.ts";
export { closest } from "./suggest.ts";
export * from "./converted.ts";
export * from "./web.ts";
