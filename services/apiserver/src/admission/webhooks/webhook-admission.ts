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
import {
  RuleBudget,
  applyDefaults,
  compileConditions,
  conditionsHold,
  jsonPatch,
  withoutOmittedFields,
} from "@trireme/api-machinery";
import { TriremeError, errorFrom } from "@trireme/base";
import { adoptPath } from "../../registry/metadata.ts";
import type { Admission, Warnings } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type ExternalCall, type ExternalCalls, decidedElsewhere, hashJson } from "../../registry/external-calls.ts";
import { matchedVersion, selectorsMatch } from "../matching.ts";
import { oncePerObject } from "../once-per-object.ts";
import { type AdmissionChain, truncateWarnings } from "../plugin.ts";
import { type PolicyParts, policyInputs } from "../policies/validating-policies.ts";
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

export interface WebhookParts extends Pick<PolicyParts, "authorizer" | "catalog"> {
  readonly call: CallWebhook;
}

/** Adds the mutating and validating webhooks to the admission plugins. */
export function withWebhooks(plugins: AdmissionChain, parts: WebhookParts): Admission {
  const reviewer = new WebhookReviewer(parts);
  return {
    ...plugins,
    mutate(request) {
      const object = plugins.mutate(request);
      const reviewed = reviewedWrite({ ...request, object });
      const webhooks = matchesOf(MUTATINGWEBHOOKCONFIGURATIONS, reviewed);
      if (webhooks.length === 0) return object;
      return reviewer.mutate(reviewed, webhooks, (changed) => plugins.mutate({ ...request, object: changed }));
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

  /** As in Kubernetes, a mutation reinvokes the plugins, and then the webhooks with reinvocationPolicy IfNeeded. */
  async mutate(
    request: ReviewedRequest,
    webhooks: readonly Match[],
    reinvokePlugins: (object: KubeObject) => KubeObject,
  ): Promise<KubeObject> {
    const done: Mutations = { seen: new Map(), warnings: [] };
    mutationWarnings.set(request.calls, done.warnings);
    const changed = await this.mutateInOrder(request, webhooks, request.object!, done);
    if (changed === request.object) return changed;
    const again = reinvokePlugins(changed);
    const isStale = ({ webhook }: Match): boolean =>
      webhook.reinvocationPolicy === "IfNeeded" &&
      done.seen.has(webhook) &&
      hashJson(done.seen.get(webhook)) !== hashJson(again);
    return this.mutateInOrder(request, webhooks.filter(isStale), again, done);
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

  /** Calls mutating webhooks serially, applying each patch. Returns `object` itself if no webhook patches it. */
  private async mutateInOrder(
    request: ReviewedRequest,
    webhooks: readonly Match[],
    object: KubeObject,
    { seen, warnings }: Mutations,
  ): Promise<KubeObject> {
    const budget = new RuleBudget();
    let current = object;
    for (const match of webhooks) {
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
  { resource, calls, old }: ReviewedRequest,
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
  await calls.convert({ version: resource, objects: [decoded] });
  return checked(() => {
    const stored = version.conversion?.toStored(decoded) ?? decoded;
    // A patch cannot change the object's name or namespace.
    const { name, namespace } = object.metadata;
    return withoutOmittedFields(resource, applyDefaults(resource, adoptPath(resource, stored, namespace, name)), old);
  });
}
