import {
  type MatchCondition,
  type MutatingWebhook,
  type MutatingWebhookConfiguration,
  type Problems,
  type RuleWithOperations,
  type ValidatingWebhook,
  type ValidatingWebhookConfiguration,
  type WebhookClientConfig,
  dns1035LabelProblems,
  dnsSubdomainProblems,
  portNumberProblems,
  qualifiedNameProblems,
  validateSelector,
} from "@trireme/api";
import { type CompiledExpression, compileConditions } from "./admission-rules.ts";

const OPERATIONS = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];
const REVIEW_VERSIONS = ["v1", "v1beta1"];
const MAX_TIMEOUT_SECONDS = 30;
/** Maximum number of match conditions, as in Kubernetes. */
const MAX_CONDITIONS = 64;

export function validateWebhooks(
  { webhooks = [] }: ValidatingWebhookConfiguration | MutatingWebhookConfiguration,
  problems: Problems,
): void {
  const names = new Set<string>();
  for (const [index, webhook] of webhooks.entries()) {
    const at = `webhooks[${index}]`;
    validateWebhook(webhook, at, problems);
    if (names.has(webhook.name)) problems.duplicate(`${at}.name`, webhook.name);
    names.add(webhook.name);
  }
}

function validateWebhook(webhook: ValidatingWebhook | MutatingWebhook, at: string, problems: Problems): void {
  const { name, rules = [], timeoutSeconds } = webhook;
  const admissionReviewVersions = webhook.admissionReviewVersions ?? [];
  if (name) {
    problems.each(`${at}.name`, name, dnsSubdomainProblems(name));
    if (name.split(".").length < 3) {
      problems.invalid(`${at}.name`, name, "should be a domain with at least three segments separated by dots");
    }
  }
  for (const [index, rule] of rules.entries()) validateRule(rule, `${at}.rules[${index}]`, problems);
  if (timeoutSeconds !== undefined && (timeoutSeconds < 1 || timeoutSeconds > MAX_TIMEOUT_SECONDS)) {
    const message = `the timeout value must be between 1 and ${MAX_TIMEOUT_SECONDS} seconds`;
    problems.invalid(`${at}.timeoutSeconds`, timeoutSeconds, message);
  }
  if (admissionReviewVersions.length === 0) {
    problems.required(`${at}.admissionReviewVersions`, `must specify one of ${REVIEW_VERSIONS.join(", ")}`);
  } else if (!admissionReviewVersions.some((version) => REVIEW_VERSIONS.includes(version))) {
    const message = `must include at least one of ${REVIEW_VERSIONS.join(", ")}`;
    problems.invalid(`${at}.admissionReviewVersions`, admissionReviewVersions, message);
  }
  const versions = new Set<string>();
  for (const [index, version] of admissionReviewVersions.entries()) {
    const wrong = versions.has(version) ? ["duplicate version"] : dns1035LabelProblems(version);
    problems.each(`${at}.admissionReviewVersions[${index}]`, version, wrong);
    versions.add(version);
  }
  for (const key of ["namespaceSelector", "objectSelector"] as const) {
    if (webhook[key] !== undefined) validateSelector(webhook[key], `${at}.${key}`, problems);
  }
  validateConditions(webhook.matchConditions, `${at}.matchConditions`, problems);
  validateExpressions(compileConditions(webhook.matchConditions, `${at}.matchConditions`), problems);
  if (webhook.clientConfig !== undefined) validateClient(webhook.clientConfig, `${at}.clientConfig`, problems);
}

/** Validates an admission rule, which matches requests by operation and resource. */
export function validateRule(rule: RuleWithOperations, at: string, problems: Problems): void {
  for (const key of ["operations", "apiGroups", "apiVersions", "resources"] as const) {
    const values = rule[key] ?? [];
    if (values.length === 0) problems.required(`${at}.${key}`);
    for (const [index, value] of values.entries()) {
      if (value === "" && (key === "apiVersions" || key === "resources")) problems.required(`${at}.${key}[${index}]`);
    }
    if (key !== "resources" && values.length > 1 && values.includes("*")) {
      const what = key === "operations" ? "operations" : key === "apiGroups" ? "API groups" : "API versions";
      problems.invalid(`${at}.${key}`, values, `if '*' is present, must not specify other ${what}`);
    }
  }
  for (const [index, operation] of (rule.operations ?? []).entries()) {
    if (!OPERATIONS.includes(operation)) problems.notSupported(`${at}.operations[${index}]`, operation, OPERATIONS);
  }
}

/** Reports CEL compilation errors. Skips empty expressions, which are reported separately as required fields. */
export function validateExpressions(expressions: readonly CompiledExpression[], problems: Problems): void {
  for (const { path, source, program } of expressions) {
    if (source && typeof program === "string") problems.invalid(path, source, program);
  }
}

/** Validates the number and names of match conditions. Their expressions are validated separately. */
export function validateConditions(
  conditions: readonly MatchCondition[] | undefined,
  path: string,
  problems: Problems,
): void {
  if ((conditions ?? []).length > MAX_CONDITIONS) problems.tooMany(path, conditions!.length, MAX_CONDITIONS);
  const names = new Set<string>();
  for (const [index, { name }] of (conditions ?? []).entries()) {
    const at = `${path}[${index}].name`;
    if (name) problems.each(at, name, qualifiedNameProblems(name));
    if (names.has(name)) problems.duplicate(at, name);
    names.add(name);
  }
}

function validateClient({ url, service }: WebhookClientConfig, at: string, problems: Problems): void {
  if ((url === undefined) === (service === undefined)) {
    return problems.required(at, "exactly one of url or service is required");
  }
  if (url !== undefined) validateUrl(url, `${at}.url`, problems);
  const { path, port } = service ?? {};
  if (path && !path.startsWith("/")) problems.invalid(`${at}.service.path`, path, "must start with a '/'");
  if (port !== undefined) {
    problems.each(
      `${at}.service.port`,
      port,
      portNumberProblems(port).map((problem) => `port is not valid: ${problem}`),
    );
  }
}

function validateUrl(text: string, at: string, problems: Problems): void {
  const form = "; desired format: https://host[/path]";
  const url = URL.parse(text);
  if (url === null) return problems.invalid(at, text, `url must be a valid URL${form}`);
  if (url.protocol !== "https:") problems.invalid(at, text, `'https' is the only allowed URL scheme${form}`);
  if (url.username !== "") problems.invalid(at, url.username, "user information is not permitted in the URL");
  if (url.hash !== "") problems.invalid(at, url.hash, "fragments are not permitted in the URL");
  if (url.search !== "") problems.invalid(at, url.search, "query parameters are not permitted in the URL");
}
