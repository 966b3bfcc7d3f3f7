import { HTTP_STATUS, type MutatingWebhook, type ValidatingWebhook } from "@trireme/api";
import { type ErrorCode, TriremeError, parseJson, tryParseJson } from "@trireme/base";

/** A mutating or validating webhook. Only mutating webhooks have a `reinvocationPolicy`. */
export type Webhook = ValidatingWebhook & Pick<MutatingWebhook, "reinvocationPolicy">;

/** A webhook's response, or the reason the call failed. */
export type ReviewResult =
  | { readonly failure: string }
  | {
      readonly failure?: undefined;
      /** Set if the request is rejected. */
      readonly denial: TriremeError | undefined;
      /** JSON Patch operations. */
      readonly patch: readonly unknown[];
      readonly warnings: readonly string[];
    };

interface Response {
  readonly uid?: unknown;
  readonly allowed?: unknown;
  readonly status?: { readonly code?: unknown; readonly message?: unknown; readonly reason?: unknown };
  readonly patch?: unknown;
  readonly patchType?: unknown;
  readonly warnings?: unknown;
}

/** Returns the first version of AdmissionReview that the webhook supports. v1 and v1beta1 have the same fields. */
function versionOf({ admissionReviewVersions }: Webhook): string {
  const version = admissionReviewVersions.find((one) => one === "v1" || one === "v1beta1") ?? "v1";
  return `admission.k8s.io/${version}`;
}

/** Returns the serialized AdmissionReview to send to a webhook. */
export function reviewOf(webhook: Webhook, uid: string, request: object): string {
  return JSON.stringify({ kind: "AdmissionReview", apiVersion: versionOf(webhook), request: { uid, ...request } });
}

/** Parses the body of a webhook's response. */
export function resultOf(webhook: Webhook, uid: string, body: string): ReviewResult {
  const review = tryParseJson(body, parseJson) as
    | { kind?: unknown; apiVersion?: unknown; response?: Response }
    | null
    | undefined;
  const version = versionOf(webhook);
  if (review?.kind !== "AdmissionReview" || review.apiVersion !== version) {
    return { failure: `expected webhook response of ${version}, Kind=AdmissionReview` };
  }
  const { response } = review;
  if (typeof response !== "object" || response === null) return { failure: "webhook response was absent" };
  if (response.uid !== uid) return { failure: `expected response.uid="${uid}"` };
  const warnings = Array.isArray(response.warnings) ? response.warnings.filter((one) => typeof one === "string") : [];
  if (response.allowed !== true) return { denial: denialOf(webhook.name, response.status), patch: [], warnings };
  if ((response.patch ?? "") === "") return { denial: undefined, patch: [], warnings };
  if (response.patchType !== "JSONPatch")
    return { failure: "webhook returned response.patchType other than JSONPatch" };
  const patch = tryParseJson(Buffer.from(String(response.patch), "base64").toString(), parseJson);
  return Array.isArray(patch)
    ? { denial: undefined, patch, warnings }
    : { failure: "webhook returned a response.patch that is not a JSON patch" };
}

/** Returns the error for a webhook denial, worded as in Kubernetes. The status code defaults to 400. */
function denialOf(name: string, status: Response["status"]): TriremeError {
  const text = [status?.message, status?.reason].find((one) => typeof one === "string" && one !== "");
  const reason = text === undefined ? " without explanation" : `: ${text as string}`;
  const codes = Object.keys(HTTP_STATUS) as ErrorCode[];
  const code =
    codes.find((one) => one === status?.reason && HTTP_STATUS[one] === status.code) ??
    codes.find((one) => HTTP_STATUS[one] === status?.code) ??
    "BadRequest";
  return new TriremeError(code, `admission webhook "${name}" denied the request${reason}`);
}
