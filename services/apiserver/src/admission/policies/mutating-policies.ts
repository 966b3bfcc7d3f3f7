import {
  type KubeObject,
  type MutatingAdmissionPolicy,
  type MutatingAdmissionPolicyBinding,
  jsonEqual,
  servedForm,
} from "@trireme/api";
import {
  POLICY_BUDGET,
  RuleBudget,
  type RuleValues,
  compileMutatingPolicy,
  conditionsHold,
  evaluateMutation,
} from "@trireme/api-machinery";
import { TriremeError, errorFrom } from "@trireme/base";
import { oncePerObject } from "../once-per-object.ts";
import { type ReviewedRequest, reviewBody, storedMutation } from "../reviewed-request.ts";
import { ruleValues } from "../rule-values.ts";
import {
  type Application,
  MUTATING,
  type PolicyParts,
  REQUEST_BUDGET,
  applicationsOf,
  auditRecordOf,
} from "./applications.ts";
import { paramsOf } from "./params.ts";

type Mutating = Application<MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding>;

/** A mutation copies and decodes the whole object. This is its cost in CEL's units for each byte of JSON. */
const COST_PER_BYTE = 0.2;

const compiled = oncePerObject(compileMutatingPolicy);

/** Runs the MutatingAdmissionPolicies of one write. */
export class PolicyMutator {
  private readonly parts: PolicyParts;
  private readonly budget = new RuleBudget(REQUEST_BUDGET);
  /** The bindings and parameters that have run with reinvocationPolicy IfNeeded. */
  private readonly reinvocable = new Set<string>();

  constructor(parts: PolicyParts) {
    this.parts = parts;
  }

  /**
   * Runs each matching policy once for each parameter of its binding. Returns the request's own object if no policy
   * changes it. Throws Forbidden if a policy fails, unless its failurePolicy is Ignore.
   */
  async mutate(request: ReviewedRequest, isReinvocation: boolean): Promise<KubeObject> {
    let object = request.object!;
    for (const application of applicationsOf(MUTATING, request)) {
      const { policy, binding } = application;
      const params = paramsOf(policy.spec, binding.spec, request, this.parts.catalog());
      if (params !== undefined && "problem" in params) {
        this.fail(application, request, `failed to configure binding: ${params.problem}`);
        continue;
      }
      if (params !== undefined) await request.calls.convert(params);
      for (const param of params?.objects.map((one) => servedForm(params.version, one)) ?? [null]) {
        const key = `${binding.metadata.name}/${param?.metadata.name}`;
        if (isReinvocation && !this.reinvocable.has(key)) continue;
        const mutated = await this.invoke(application, { ...request, object }, param);
        if (mutated !== undefined && policy.spec.reinvocationPolicy === "IfNeeded") this.reinvocable.add(key);
        object = mutated ?? object;
      }
    }
    return object === request.object || jsonEqual(object, request.object) ? request.object! : object;
  }

  /** Applies the mutations of a policy in order. Returns undefined unless its match conditions hold. */
  private async invoke(
    application: Mutating,
    request: ReviewedRequest,
    param: KubeObject | null,
  ): Promise<KubeObject | undefined> {
    const { version } = application;
    const policy = compiled(application.policy.spec);
    const budget = new RuleBudget(POLICY_BUDGET, this.budget);
    const valuesOf = async (object: KubeObject): Promise<RuleValues> => {
      await request.calls.convert({ version, objects: [object, request.old] });
      const current = { ...request, object };
      return new Map([...ruleValues(current, reviewBody(version, current), this.parts.authorizer), ["params", param]]);
    };
    let object = request.object!;
    const holds = conditionsHold(policy.conditions, await valuesOf(object), budget);
    if (typeof holds === "object") this.fail(application, request, holds.error);
    if (holds !== true) return undefined;
    for (const mutation of policy.mutations) {
      const values = await valuesOf(object);
      try {
        if (this.budget.isSpent)
          throw new TriremeError("Invalid", "the policies of the request exceed their cost limit");
        this.budget.spend(JSON.stringify(object).length * COST_PER_BYTE);
        const mutated = evaluateMutation(policy, mutation, version, values, budget);
        await request.calls.convert({ version: request.resource, objects: [mutated] });
        object = storedMutation(request, version, mutated);
      } catch (thrown) {
        this.fail(application, request, errorFrom(thrown).message);
      }
    }
    return object;
  }

  /** Rejects the request, or records the failure if the policy ignores failures. */
  private fail(application: Mutating, request: ReviewedRequest, violation: string): void {
    const record = auditRecordOf(application, request);
    if (application.policy.spec.failurePolicy === "Ignore") return this.parts.audit({ ...record, violation });
    const message = `policy '${record.policy}' with binding '${record.binding}' denied request: ${violation}`;
    const details = { name: record.name, group: request.resource.group, kind: request.resource.resource };
    throw new TriremeError("Forbidden", message, { details });
  }
}
