import { createHash } from "node:crypto";
import {
  type KubeObject,
  MUTATINGWEBHOOKCONFIGURATIONS,
  type MutatingWebhookConfiguration,
  type Resource,
  VALIDATINGWEBHOOKCONFIGURATIONS,
  type ValidatingWebhookConfiguration,
  decodeStrict,
  servedForm,
} from "@trireme/api";
import { RuleBudget, applyDefaults, compileConditions, conditionsHold, jsonPatch } from "@trireme/api-machinery";
import { TriremeError, errorFrom } from "@trireme/base";
import { adoptPath } from "../../registry/metadata.ts";
import type { Authorizer } from "../../auth/authorizer.ts";
import type { Admission } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type ExternalCall, type ExternalResults, decidedElsewhere } from "../../registry/external-calls.ts";
import { matchedVersion, selectorsMatch } from "../matching.ts";
import { oncePerObject } from "../once-per-object.ts";
import { truncateWarnings } from "../plugin.ts";
import {
  type ReviewedRequest,
  isExempt,
  namespaceOf,
  reviewBody,
  reviewedDeletion,
  reviewedSubresource,
  reviewedWrite,
} from "../reviewed-request.ts";
import { ruleValues } from "../rule-values.ts";
import type { ReviewResult, Webhook } from "./review.ts";

/** Sends an AdmissionReview to a webhook. Failures are returned in the result; the promise never rejects. */
export type CallWebhook = (webhook: Webhook, request: object) => Promise<ReviewResult>;

/** A matching webhook and the API version to send to it. */
interface Match {
  readonly webhook: Webhook;
  readonly version: Resource;
}

/**
 * Adds the mutating and validating webhooks to the admission plugins. `authorizer` backs authorization checks in match
 * conditions.
 */
export function withWebhooks(admission: Admission, call: CallWebhook, authorizer: Authorizer): Admission {
  const reviewer = new WebhookReviewer(call, authorizer);
  return {
    reads: (request) => admission.reads(request),
    checkAccess: (user, resource, stored) => admission.checkAccess(user, resource, stored),
    mutate(request) {
      const reviewed = reviewedWrite(request);
      const object = admission.mutate(request);
      const webhooks = matchesOf(MUTATINGWEBHOOKCONFIGURATIONS, { ...reviewed, object });
      if (webhooks.length === 0) return object;
      const done: Mutations = { seen: new Map(), warnings: [] };
      mutationWarnings.set(request.calls, done.warnings);
      const changed = reviewer.mutateInOrder(reviewed, webhooks, object, done);
      if (changed === object) return object;
      // As in Kubernetes, a mutation reinvokes the built-in plugins, then webhooks with reinvocationPolicy IfNeeded.
      const again = admission.mutate({ ...request, object: changed });
      const isStale = ({ webhook }: Match): boolean =>
        webhook.reinvocationPolicy === "IfNeeded" &&
        done.seen.has(webhook) &&
        hashOf(done.seen.get(webhook)) !== hashOf(again);
      return reviewer.mutateInOrder(reviewed, webhooks.filter(isStale), again, done);
    },
    validate(request) {
      const warnings = admission.validate(request);
      const earlier = mutationWarnings.get(request.calls) ?? [];
      const later = reviewer.review(VALIDATINGWEBHOOKCONFIGURATIONS, reviewedWrite(request));
      return truncateWarnings([...warnings, ...earlier, ...later]);
    },
    validateDeletion(request) {
      const warnings = admission.validateDeletion(request);
      if (request.isEviction) return warnings;
      return truncateWarnings([...warnings, ...reviewer.reviewByAll(reviewedDeletion(request))]);
    },
    validateSubresource(request) {
      const warnings = admission.validateSubresource(request);
      return truncateWarnings([...warnings, ...reviewer.reviewByAll(reviewedSubresource(request))]);
    },
  };
}

const KINDS = [MUTATINGWEBHOOKCONFIGURATIONS, VALIDATINGWEBHOOKCONFIGURATIONS] as const;

/** The object after each webhook's mutation, and the accumulated warnings. */
interface Mutations {
  readonly seen: Map<Webhook, KubeObject>;
  readonly warnings: string[];
}

/** Warnings from mutating webhooks per request, held until the validation phase returns them. */
const mutationWarnings = new WeakMap<ExternalResults, readonly string[]>();

/** Returns the webhooks that match a request, ordered by configuration name. */
function matchesOf(
  kind: typeof MUTATINGWEBHOOKCONFIGURATIONS | typeof VALIDATINGWEBHOOKCONFIGURATIONS,
  request: ReviewedRequest,
): Match[] {
  if (isExempt(request)) return [];
  const configurations = request.cluster.list(kind as Resource) as Iterable<
    MutatingWebhookConfiguration | ValidatingWebhookConfiguration
  >;
  return [...configurations].flatMap(({ webhooks = [] }) =>
    webhooks.flatMap((webhook) => {
      const version = matchedVersion(webhook, request);
      if (version === undefined || !selectorsMatch(webhook, request, namespaceOf(request))) return [];
      return [{ webhook, version }];
    }),
  );
}

const conditionsOf = oncePerObject((webhook: Webhook) => compileConditions(webhook.matchConditions, "matchConditions"));

class WebhookReviewer {
  private readonly call: CallWebhook;
  private readonly authorizer: Authorizer;

  constructor(call: CallWebhook, authorizer: Authorizer) {
    this.call = call;
    this.authorizer = authorizer;
  }

  /** Calls mutating webhooks serially, applying each patch. Returns `object` itself if no webhook patches it. */
  mutateInOrder(
    request: ReviewedRequest,
    webhooks: readonly Match[],
    object: KubeObject,
    { seen, warnings }: Mutations,
  ): KubeObject {
    const budget = new RuleBudget();
    let current = object;
    for (const match of webhooks) {
      const [call] = this.callsOf([match], { ...request, object: current }, budget);
      if (call === undefined) continue;
      const [result] = request.calls.of([call]);
      const response = accepted(match.webhook, result!);
      if (response !== undefined && response.patch.length > 0) {
        current = patched(match, request.resource, current, response.patch);
      }
      warnings.push(...(response?.warnings ?? []));
      seen.set(match.webhook, current);
    }
    return current;
  }

  /** Calls all matching webhooks of a kind in parallel. Returns their warnings. Throws if one rejects the request. */
  review(kind: Parameters<typeof matchesOf>[0], request: ReviewedRequest): string[] {
    const calls = this.callsOf(matchesOf(kind, request), request, new RuleBudget());
    const results = request.calls.of(calls);
    return results.flatMap((result, i) => {
      const { webhook } = calls[i]!;
      const { warnings = [], patch = [] } = accepted(webhook, result) ?? {};
      const ignored = `admission webhook "${webhook.name}" cannot change this request, its patch was ignored`;
      return patch.length === 0 || kind === VALIDATINGWEBHOOKCONFIGURATIONS ? warnings : [...warnings, ignored];
    });
  }

  /** Calls both mutating and validating webhooks for a request that cannot be mutated. Patches are ignored. */
  reviewByAll(request: ReviewedRequest): string[] {
    return KINDS.flatMap((kind) => this.review(kind, request));
  }

  /**
   * Returns a call for each webhook whose match conditions are true. Throws on an evaluation error unless failurePolicy
   * is Ignore.
   */
  private callsOf(webhooks: readonly Match[], request: ReviewedRequest, budget: RuleBudget): WebhookCall[] {
    return webhooks.flatMap(({ webhook, version }) => {
      const body = reviewBody(version, request);
      const conditions = conditionsOf(webhook);
      const holds =
        conditions.length === 0 || conditionsHold(conditions, ruleValues(request, body, this.authorizer), budget);
      if (typeof holds === "object" && webhook.failurePolicy !== "Ignore") {
        throw forbidden(request.resource, (request.object ?? request.old)!.metadata.name, holds.error);
      }
      if (holds !== true) return [];
      const key = `${webhook.name} ${hashOf([webhook.clientConfig, body])}`;
      return [{ webhook, key, run: () => this.call(webhook, body) }];
    });
  }
}

interface WebhookCall extends ExternalCall<ReviewResult> {
  readonly webhook: Webhook;
}

/** Returns the webhook's response, or undefined if the call failed under failurePolicy Ignore. Throws on rejection. */
function accepted(
  { name, failurePolicy }: Webhook,
  result: ReviewResult,
): Exclude<ReviewResult, { failure: string }> | undefined {
  if (result.failure === undefined) {
    if (result.denial !== undefined) throw decidedElsewhere(result.denial);
    return result;
  }
  if (failurePolicy === "Ignore") return undefined;
  throw new TriremeError(
    "InternalError",
    `Internal error occurred: failed calling webhook "${name}": ${result.failure}`,
  );
}

function patched(
  { webhook, version }: Match,
  resource: Resource,
  object: KubeObject,
  patch: readonly unknown[],
): KubeObject {
  try {
    const raw = jsonPatch(servedForm(version, object), patch);
    const decoded = decodeStrict(version, raw, "Ignore").object;
    const stored = version.conversion?.toStored(decoded) ?? decoded;
    // A patch cannot change the object's name or namespace.
    const { name, namespace } = object.metadata;
    return applyDefaults(resource, adoptPath(resource, stored, namespace, name));
  } catch (thrown) {
    const message = `admission webhook "${webhook.name}" returned an invalid patch: ${errorFrom(thrown).message}`;
    throw new TriremeError("InternalError", message, { cause: thrown });
  }
}

function hashOf(value: unknown): string {
  return createHash("sha256")
    .update(JSON.stringify(value) ?? "")
    .digest("base64");
}
