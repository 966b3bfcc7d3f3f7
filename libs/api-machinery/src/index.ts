/**
 * The functions with which the apiserver serves any kind. Pure: no I/O and no clock.
 *
 * Callers process a write in this order:
 *
 * - `decodeStrict` of libs/api, for protobuf after {@link decodeProtobuf};
 * - for a patch: {@link jsonMergePatch}, {@link strategicMergePatch}, {@link jsonPatch} or {@link serverSideApply},
 *   then `decodeStrict` on the result;
 * - {@link applyDefaults};
 * - {@link validateCreate} or {@link validateUpdate}. `invalidObject` makes a 422 from their errors.
 */
export { serverSideApply, trackScale, trackUpdate } from "./apply/apply.ts";
export { MAX_MANAGER_LENGTH } from "./apply/ownership.ts";
export { customResourcesOf } from "./custom-resources/resources.ts";
export { CLEANUP_FINALIZER, withDefinitionStatus, withTerminating } from "./custom-resources/status.ts";
export { unknownSchemaFields } from "./custom-schema/json-schema.ts";
export { resourcesInList, withVersions } from "./discovery/aggregated-resources.ts";
export { aggregatedDiscovery, apiGroup, apiGroupList, apiResourceList, apiVersions } from "./discovery/discovery.ts";
export { openApiV3, openApiV3Index } from "./openapi/openapi.ts";
export { openApiV2, openApiV2Protobuf } from "./openapi/v2.ts";
export { jsonPatch } from "./patch/json-patch.ts";
export { jsonMergePatch } from "./patch/json.ts";
export { strategicMergePatch } from "./patch/strategic.ts";
export { decodeProtobuf } from "./protobuf/decode.ts";
export { encodeProtobuf, protobufListHead, protobufListItem, protobufWatchEvent } from "./protobuf/encode.ts";
export { accessValues } from "./rules/access-checks.ts";
export { compileConditions, compileMutatingPolicy, compilePolicy } from "./rules/admission-rules.ts";
export { RuleBudget } from "./rules/budget.ts";
export { evaluateMutation } from "./rules/evaluate-mutation.ts";
export {
  POLICY_BUDGET,
  type PolicyResult,
  type PolicyViolation,
  type RuleValues,
  conditionsHold,
  evaluatePolicy,
} from "./rules/evaluate-policy.ts";
export { withTypeChecking } from "./rules/type-checking.ts";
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
export { validateBuiltIn } from "./write/built-in.ts";
export { applyDefaults } from "./write/defaults.ts";
export { withEmptyFields } from "./write/empty-fields.ts";
export { withoutOmittedFields } from "./write/omitted-fields.ts";
export { validateStatus } from "./write/status.ts";
export { validateCreate, validateUpdate, validationSteps } from "./write/validate.ts";
export { warningsFor } from "./write/warnings.ts";
