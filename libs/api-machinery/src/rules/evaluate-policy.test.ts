/** Goal: admission policies produce the same results and messages as in Kubernetes, within a cost budget. */
import type { ValidatingAdmissionPolicySpec } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { accessValues } from "./access-checks.ts";
import { compilePolicy } from "./admission-rules.ts";
import { RuleBudget } from "./budget.ts";
import { evaluatePolicy } from "./evaluate-policy.ts";

const OBJECT = { metadata: { name: "a" }, spec: { replicas: 3 }, list: Array.from({ length: 1000 }, (_, i) => i) };
const VALUES = new Map<string, unknown>([
  ["object", OBJECT],
  ["oldObject", null],
  ["request", { operation: "CREATE", userInfo: { username: "ann", groups: ["dev"] } }],
  ["namespaceObject", { metadata: { name: "n", labels: { tier: "gold" } } }],
  ["params", { max: 2 }],
  ...accessValues(
    ({ verb, resource, path, accountName }) => {
      return { allowed: verb === "get" && (resource === "pods" || path === "/x"), reason: accountName ?? "own" };
    },
    { resource: "pods", name: "a" },
  ),
]);

function evaluate(spec: Partial<ValidatingAdmissionPolicySpec>, budget = new RuleBudget()): readonly object[] {
  const whole = { paramKind: { apiVersion: "v1", kind: "C" }, ...spec } as ValidatingAdmissionPolicySpec;
  return evaluatePolicy(whole, compilePolicy(whole), VALUES, budget).violations;
}

describe("expressions that are true", () => {
  it.each([
    "object.spec.replicas == 3 && oldObject == null",
    "request.operation == 'CREATE' && 'dev' in request.userInfo.groups && !has(request.subResource)",
    "namespaceObject.metadata.labels['tier'] == 'gold'",
    "params.max == 2",
    "authorizer.group('').resource('pods').namespace('n').check('get').allowed()",
    "!authorizer.requestResource.check('delete').allowed()",
    "authorizer.path('/x').check('get').allowed() && !authorizer.path('/y').check('get').allowed()",
    "authorizer.serviceAccount('n', 'bot').path('/x').check('get').reason() == 'bot'",
  ])("%s", (expression) => {
    expect(evaluate({ validations: [{ expression }] })).toEqual([]);
  });
});

const TOO_MANY = { expression: "object.spec.replicas < 3" };
const FAILING = { expression: "object.none == 1" };

describe("violations", () => {
  it.each<[string, Partial<ValidatingAdmissionPolicySpec>, object[]]>([
    [
      "have the expression as message",
      { validations: [TOO_MANY] },
      [{ message: `failed expression: ${TOO_MANY.expression}` }],
    ],
    [
      "have a message and a reason",
      { validations: [{ ...TOO_MANY, message: " m ", reason: "Forbidden" }] },
      [{ message: "m", reason: "Forbidden" }],
    ],
    [
      "have a computed message",
      { validations: [{ ...TOO_MANY, message: "m", messageExpression: "'n: ' + string(object.spec.replicas)" }] },
      [{ message: "n: 3" }],
    ],
    [
      "keep the message if another one cannot be computed",
      { validations: [{ ...TOO_MANY, message: "m", messageExpression: "string(object.none)" }] },
      [{ message: "m" }],
    ],
    [
      "include failures",
      { validations: [FAILING] },
      [{ message: "expression 'object.none == 1' resulted in error: no such key: none" }],
    ],
    [
      "omit ignored failures",
      { failurePolicy: "Ignore", validations: [FAILING, TOO_MANY] },
      [{ message: `failed expression: ${TOO_MANY.expression}` }],
    ],
    [
      "need all match conditions",
      {
        matchConditions: [
          { name: "a", ...FAILING },
          { name: "b", expression: "false" },
        ],
        validations: [TOO_MANY],
      },
      [],
    ],
  ])("%s", (_, spec, expected) => {
    expect(evaluate(spec)).toEqual(expected);
  });
});

it("evaluates variables when they are read, once", () => {
  const variables = [
    { name: "broken", expression: "object.none" },
    { name: "sum", expression: "object.list.map(x, object.list.filter(y, y == x).size()).size()" },
    { name: "double", expression: "variables.sum * 2" },
  ];
  const spec = (expression: string) => ({ variables, validations: [{ expression }] });
  expect(evaluate(spec("true || variables.broken == 1"))).toEqual([]);
  expect(evaluate(spec("variables.broken == 1"))).toEqual([
    { message: expect.stringContaining('composited variable "broken" fails to evaluate: no such key: none') },
  ]);
  // The variable exceeds the per-expression cost limit.
  expect(evaluate(spec("variables.double == 1"))).toEqual([
    { message: expect.stringContaining("cost limit exceeded") },
  ]);
});

it("stops policies once the budget of the request is spent", () => {
  const budget = new RuleBudget(1000);
  const expensive = { validations: [{ expression: "object.list.all(x, x >= 0)" }] };
  expect(evaluate(expensive)).toEqual([]);
  expect(evaluate(expensive, budget)).toEqual([{ message: expect.stringContaining("cost limit exceeded") }]);
  expect(budget.isSpent).toBe(true);
});
