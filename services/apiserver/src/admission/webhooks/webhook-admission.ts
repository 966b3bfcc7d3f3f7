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
import { RuleBudget, compileConditions, conditionsHold, jsonPatch } from "@trireme/api-machinery";
import { TriremeError, errorFrom } from "@trireme/base";
import type { Admission, Warnings } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type ExternalCall, type ExternalCalls, decidedElsewhere, hashJson } from "../../registry/external-calls.ts";
import { matchedVersion, selectorsMatch } from "../matching.ts";
import { oncePerObject } from "../once-per-object.ts";
import { type AdmissionChain, truncateWarnings } from "../plugin.ts";
import { MUTATING, type PolicyParts, applicationsOf } from "../policies/applications.ts";
import { PolicyMutator } from "../policies/mutating-policies.ts";
import { policyInputs } from "../policies/validating-policies.ts";
import {
  type ReviewedRequest,
  isExempt,
  namespaceOf,
  reviewBody,
  reviewedDeletion,
  reviewedSubresource,
  reviewedWrite,
  storedMutation,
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

export interface WebhookParts extends PolicyParts {
  readonly call: CallWebhook;
}

/** Adds webhooks and mutating policies to the admission plugins. Both may await other servers. */
export function withWebhooks(plugins: AdmissionChain, parts: WebhookParts): Admission {
  const reviewer = new WebhookReviewer(parts);
  return {
    ...plugins,
    mutate(request) {
      const object = plugins.mutate(request);
      const reviewed = reviewedWrite({ ...request, object });
      const matches =
        matchesOf(MUTATINGWEBHOOKCONFIGURATIONS, reviewed).length + applicationsOf(MUTATING, reviewed).length;
      if (matches === 0) return object;
      return reviewer.mutate(reviewed, (changed, previous) =>
        plugins.mutate({ ...request, object: changed, previous }),
      );
    },
    validate: (request) =>
      reviewer.validate([VALIDATINGWEBHOOKCONFIGURATIONS], reviewedWrite(request), () => [
        ...plugins.validate(request),
        ...(mutationWarnings.get(request.calls) ?? []),
      ]),
    validateDeletion: (request) =>
      request.isEviction
        ? plugins.validateDeletion(request)
        : reviewer.validate(KINDS, reviewedDeletion(request), () => plugins.validateDeletion(request)),
    validateSubresource: (request) =>
      reviewer.validate(KINDS, reviewedSubresource(request), () => plugins.validateSubresource(request)),
  };
}

/** Both kinds of webhooks review a request that cannot be mutated. Patches are ignored. */
const KINDS = [MUTATINGWEBHOOKCONFIGURATIONS, VALIDATINGWEBHOOKCONFIGURATIONS] as const;

type Kind = (typeof KINDS)[number];

/** The object after each webhook's mutation, and the accumulated warnings. */
interface Mutations {
  readonly seen: Map<Webhook, KubeObject>;
  readonly warnings: string[];
}

/** Warnings from mutating webhooks per request, held until the validation phase returns them. */
const mutationWarnings = new WeakMap<ExternalCalls, readonly string[]>();

/** Returns the webhooks that match a request, ordered by configuration name. */
function matchesOf(kind: Kind, request: ReviewedRequest): Match[] {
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
  private readonly parts: WebhookParts;

  constructor(parts: WebhookParts) {
    this.parts = parts;
  }

  /**
   * Runs the mutating policies and then the webhooks. As in Kubernetes, a change reinvokes the plugins, and then the
   * policies and webhooks with reinvocationPolicy IfNeeded. Unlike there, the plugins also follow a change in that
   * second round, since some enforce a rule by a mutation.
   */
  async mutate(
    request: ReviewedRequest,
    reinvokePlugins: (object: KubeObject, previous: KubeObject) => KubeObject,
  ): Promise<KubeObject> {
    const done: Mutations = { seen: new Map(), warnings: [] };
    mutationWarnings.set(request.calls, done.warnings);
    const policies = new PolicyMutator(this.parts);
    let object = request.object!;
    for (const isReinvocation of [false, true]) {
      const byPolicies = await policies.mutate({ ...request, object }, isReinvocation);
      const changed = await this.mutateInOrder({ ...request, object: byPolicies }, isReinvocation, done);
      if (changed === object) break;
      object = reinvokePlugins(changed, object);
    }
    return object;
  }

  /** Runs the validating plugins, and then the matching webhooks of each kind. */
  async validate(kinds: readonly Kind[], request: ReviewedRequest, plugins: () => Warnings): Promise<Warnings> {
    const warnings = await this.runPlugins(request, plugins);
    if (kinds.every((kind) => matchesOf(kind, request).length === 0)) return warnings;
    const later: string[] = [];
    for (const kind of kinds) later.push(...(await this.review(kind, request)));
    // Some plugins read lists, such as the hosts of other Ingresses, which no precondition guards during the calls.
    return truncateWarnings([...(await this.runPlugins(request, plugins)), ...later]);
  }

  /** Runs the plugins once the objects that policies read are converted. Params may change during a conversion. */
  private runPlugins(request: ReviewedRequest, plugins: () => Warnings): Warnings | Promise<Warnings> {
    for (const input of policyInputs(request, this.parts.catalog)) {
      const converting = request.calls.convert(input);
      if (converting !== undefined) return converting.then(() => this.runPlugins(request, plugins));
    }
    return truncateWarnings(plugins());
  }

  /** Calls mutating webhooks serially, applying each patch. Returns the request's own object if none patches it. */
  private async mutateInOrder(
    request: ReviewedRequest,
    isReinvocation: boolean,
    { seen, warnings }: Mutations,
  ): Promise<KubeObject> {
    const budget = new RuleBudget();
    let current = request.object!;
    const isStale = (webhook: Webhook): boolean =>
      webhook.reinvocationPolicy === "IfNeeded" &&
      seen.has(webhook) &&
      hashJson(seen.get(webhook)) !== hashJson(current);
    for (const match of matchesOf(MUTATINGWEBHOOKCONFIGURATIONS, request)) {
      if (isReinvocation && !isStale(match.webhook)) continue;
      const calls = await this.callsOf([match], { ...request, object: current }, budget);
      const [result] = await request.calls.all(calls);
      if (result === undefined) continue;
      const response = accepted(match.webhook, result);
      if (response !== undefined && response.patch.length > 0) {
        current = await patched(match, request, current, response.patch);
      }
      warnings.push(...(response?.warnings ?? []));
      seen.set(match.webhook, current);
    }
    return current;
  }

  /** Calls all matching webhooks of a kind in parallel. Returns their warnings. Throws if one rejects the request. */
  private async review(kind: Kind, request: ReviewedRequest): Promise<string[]> {
    const calls = await this.callsOf(matchesOf(kind, request), request, new RuleBudget());
    const results = await request.calls.all(calls);
    return results.flatMap((result, i) => {
      const { webhook } = calls[i]!;
      const { warnings = [], patch = [] } = accepted(webhook, result) ?? {};
      const ignored = `admission webhook "${webhook.name}" cannot change this request, its patch was ignored`;
      return patch.length === 0 || kind === VALIDATINGWEBHOOKCONFIGURATIONS ? warnings : [...warnings, ignored];
    });
  }

  /**
   * Returns a call for each webhook whose match conditions are true. Throws on an evaluation error unless failurePolicy
   * is Ignore.
   */
  private async callsOf(
    webhooks: readonly Match[],
    request: ReviewedRequest,
    budget: RuleBudget,
  ): Promise<WebhookCall[]> {
    for (const { version } of webhooks)
      await request.calls.convert({ version, objects: [request.object, request.old] });
    return webhooks.flatMap(({ webhook, version }) => {
      const body = reviewBody(version, request);
      const conditions = conditionsOf(webhook);
      const holds =
        conditions.length === 0 || conditionsHold(conditions, ruleValues(request, body, this.parts.authorizer), budget);
      if (typeof holds === "object" && webhook.failurePolicy !== "Ignore") {
        throw forbidden(request.resource, (request.object ?? request.old)!.metadata.name, holds.error);
      }
      if (holds !== true) return [];
      return [{ webhook, key: [webhook.name, webhook.clientConfig, body], run: () => this.parts.call(webhook, body) }];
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

async function patched(
  { webhook, version }: Match,
  request: ReviewedRequest,
  object: KubeObject,
  patch: readonly unknown[],
): Promise<KubeObject> {
  const checked = (step: () => KubeObject): KubeObject => {
    try {
      return step();
    } catch (thrown) {
      const message = `admission webhook "${webhook.name}" returned an invalid patch: ${errorFrom(thrown).message}`;
      throw new TriremeError("InternalError", message, { cause: thrown });
    }
  };
  const decoded = checked(() => decodeStrict(version, jsonPatch(servedForm(version, object), patch), "Ignore").object);
  await request.calls.convert({ version: request.resource, objects: [decoded] });
  return checked(() => storedMutation(request, version, decoded));
}
