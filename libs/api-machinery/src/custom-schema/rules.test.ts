import { describe, expect, it } from "vitest";
import { compileSchema } from "./compile.ts";
import { validateCustom } from "./validate.ts";

const string = { type: "string", maxLength: 20 };
const integer = { type: "integer" };
const rule = (source: string, more: object = {}): object => ({
  "x-kubernetes-validations": [{ rule: source, ...more }],
});
const object = (properties: object, more: object = {}): object => ({ type: "object", properties, ...more });

/** Validates `value` as `spec.x` against the schema `x` and returns the errors. */
function errorsOf(x: object, value: unknown, old?: unknown): string[] {
  const { schema, problems } = compileSchema(object({ spec: object({ x }) }), "schema");
  expect(problems).toEqual([]);
  const errors = validateCustom(schema, { spec: { x: value } }, old === undefined ? undefined : { spec: { x: old } });
  return errors.map(({ field, message }) => `${field}: ${message}`);
}

function problemsOf(x: object): string[] {
  const { problems } = compileSchema(object({ x }), "schema");
  return problems.map(({ field, message }) => `${field}: ${message}`);
}

describe("rules", () => {
  const range = object({ min: integer, max: integer });

  it("report violations with their message, reason and field", () => {
    const isOrdered = "self.min <= self.max";
    const value = { min: 2, max: 1 };
    expect(errorsOf({ ...range, ...rule(isOrdered) }, { min: 1, max: 1 })).toEqual([]);
    expect(errorsOf({ ...range, ...rule(isOrdered) }, value)).toEqual([
      "spec.x: Invalid value: failed rule: self.min <= self.max",
    ]);
    const messageExpression = "'min must be at most %d'.format([self.max])";
    const details = { messageExpression, message: "unused", reason: "FieldValueForbidden", fieldPath: ".min" };
    expect(errorsOf({ ...range, ...rule(isOrdered, details) }, value)).toEqual([
      "spec.x.min: Forbidden: min must be at most 1",
    ]);
    expect(errorsOf({ ...integer, ...rule("self > 1", { message: "too small" }) }, 1)).toEqual([
      "spec.x: Invalid value: 1: too small",
    ]);
  });

  it.each([
    [".a", "spec.x.a"],
    [".m.key", "spec.x.m[key]"],
    [".a['b.c']['it\\'s']", "spec.x.a.b.c.it's"],
  ])("report the field path %s as %s", (fieldPath, field) => {
    const a = object({ "b.c": object({ "it's": string }) });
    const x = object({ a, m: { type: "object", additionalProperties: string } }, rule("false", { fieldPath }));
    expect(errorsOf(x, {})).toEqual([`${field}: Invalid value: failed rule: false`]);
  });

  it("report failures, such as absent fields", () => {
    expect(errorsOf({ ...range, ...rule("self.min < 5") }, {})).toEqual([
      'spec.x: Invalid value: "object": no such key: min evaluating rule: self.min < 5',
    ]);
    expect(errorsOf({ ...range, ...rule("!has(self.min) || self.min < 5") }, {})).toEqual([]);
    const mixed = { "x-kubernetes-int-or-string": true, maxLength: 10 };
    expect(errorsOf({ ...mixed, ...rule("type(self) == int ? self < 5 : self.endsWith('%')") }, "5%")).toEqual([]);
    expect(errorsOf({ ...mixed, ...rule("self < 5") }, "5%")).toEqual([
      "spec.x: Invalid value: \"\": 'no such overload: _<_(string, int)': call arguments did not match a supported " +
        "operator, function or macro signature for rule: self < 5",
    ]);
  });

  it("compare with the previous value", () => {
    const immutable = { ...string, ...rule("self == oldSelf", { message: "is immutable" }) };
    expect(errorsOf(immutable, "a")).toEqual([]);
    expect(errorsOf(immutable, "a", "a")).toEqual([]);
    expect(errorsOf(immutable, "b", "a")).toEqual(['spec.x: Invalid value: "b": is immutable']);
    const source = "oldSelf.hasValue() || self == 'first'";
    expect(errorsOf({ ...string, ...rule(source, { optionalOldSelf: true }) }, "second")).toHaveLength(1);
    expect(errorsOf({ ...string, ...rule(source, { optionalOldSelf: true }) }, "second", "first")).toEqual([]);
    const items = object({ name: string, size: integer }, { required: ["name"], ...rule("self.size >= oldSelf.size") });
    const list = {
      type: "array",
      items,
      "x-kubernetes-list-type": "map",
      "x-kubernetes-list-map-keys": ["name"],
      maxItems: 9,
    };
    const a = { name: "a", size: 1 };
    const b = { name: "b", size: 5 };
    expect(errorsOf(list, [b, a], [a, b])).toEqual([]);
    expect(errorsOf(list, [a, { ...b, size: 4 }], [b])).toHaveLength(1);
  });

  it("accept unchanged values, and are skipped for invalid objects", () => {
    const small = { ...integer, ...rule("self < 5") };
    expect(errorsOf(object({ a: small, b: integer }), { a: 9, b: 2 }, { a: 9, b: 1 })).toEqual([]);
    const reason = "some validation rules were not checked because the object was invalid";
    expect(errorsOf(object({ a: small, b: integer }), { a: 9, b: "x" }).at(-1)).toContain(reason);
  });

  it("use escaped names, declared formats and the names in metadata", () => {
    const fields = { namespace: string, "a-b.c/d__e": string, at: { type: "string", format: "date-time" } };
    const source =
      "self.__namespace__ == 'x' && self.a__dash__b__dot__c__slash__d__underscores__e == 'y' && self.at.getFullYear() == 2024";
    const value = { namespace: "x", "a-b.c/d__e": "y", at: "2024-01-01T00:00:00Z" };
    expect(errorsOf(object(fields, rule(source)), value)).toEqual([]);
    const { schema, problems } = compileSchema(object({}, rule("self.metadata.name.startsWith('a')")), "schema");
    expect(problems).toEqual([]);
    expect(validateCustom(schema, { metadata: { name: "b" } })).toHaveLength(1);
  });

  it("ignore the order of sets and map lists, and treat null fields as absent", () => {
    const set = { type: "array", items: string, "x-kubernetes-list-type": "set" };
    const item = object({ k: string, v: integer }, { required: ["k"] });
    const map = { type: "array", items: item, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["k"] };
    const source =
      "self.a == self.b && self.a + ['z', 'x'] == ['x', 'y', 'z'] && self.m == [self.m[1], self.m[0]] && " +
      "(self.m + self.m).size() == 2 && !has(self.n)";
    const fields = { a: set, b: set, m: map, n: { ...string, nullable: true } };
    const value = { a: ["x", "y"], b: ["y", "x"], m: [{ k: "p", v: 1 }, { k: "q" }], n: null };
    expect(errorsOf(object(fields, rule(source)), value)).toEqual([]);
  });

  it("can use quantities and formats", () => {
    const source = "quantity(self).isLessThan(quantity('1Gi')) && quantity(self).add(1).compareTo(quantity(self)) == 1";
    expect(errorsOf({ ...string, ...rule(source) }, "500Mi")).toEqual([]);
    expect(errorsOf({ ...string, ...rule(source) }, "2Gi")).toHaveLength(1);
    expect(errorsOf({ ...string, ...rule("sign(quantity(self)) == -1") }, "-1m")).toEqual([]);
    expect(errorsOf({ ...string, ...rule("format.dns1123Label().validate(self) == optional.none()") }, "a")).toEqual(
      [],
    );
    const message = { messageExpression: "format.dns1123Label().validate(self).value().join(';')" };
    const label = { ...string, ...rule("!format.dns1123Label().validate(self).hasValue()", message) };
    expect(errorsOf(label, "A")[0]).toContain("a lowercase RFC 1123 label must consist of");
  });
});

describe("rules of a schema", () => {
  const texts = (more: object = {}): object => ({ type: "array", items: { type: "string" }, ...more });
  const at = "schema.properties[x].x-kubernetes-validations[0]";

  it.each([
    [
      rule("self.y"),
      `${at}.rule: Invalid value: {"rule":"self.y"}: compilation failed: ERROR: <input>:1:5: undefined field 'y'`,
    ],
    [rule("1"), `${at}.rule: Invalid value: {"rule":"1"}: cel expression must evaluate to a bool`],
    [rule(" "), `${at}.rule: Required value: rule is not specified`],
    [rule("true", { reason: "x" }), `${at}.reason: Unsupported value: "x"`],
    [rule("true", { fieldPath: ".z" }), `${at}.fieldPath: Invalid value: ".z": must be a valid path`],
    [
      rule("true", { optionalOldSelf: true }),
      `${at}.optionalOldSelf: Invalid value: true: may not be set if oldSelf is not used`,
    ],
    [
      rule("true", { messageExpression: "1" }),
      `${at}.messageExpression: Invalid value: {"rule":"true","messageExpression":"1"}: messageExpression must`,
    ],
  ])("are rejected if invalid: %j", (more, problem) => {
    const problems = problemsOf(object({ a: string }, more));
    expect(problems).toHaveLength(1);
    expect(problems[0]).toContain(problem);
  });

  it("are accepted for texts of any length in lists of any length, as in published definitions", () => {
    const url = { type: "string", ...rule("isURL(self) && self.startsWith('https://')") };
    expect(problemsOf(object({ urls: { type: "array", items: url } }))).toEqual([]);
  });

  it("are rejected if they may be too expensive", () => {
    const unique = rule("self.all(a, self.exists_one(b, a == b))");
    expect(problemsOf(texts(unique))).toEqual([
      expect.stringContaining(
        `${at}.rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x (try`,
      ),
      expect.any(String),
      expect.stringContaining(
        "schema: Forbidden: x-kubernetes-validations estimated rule cost total for entire OpenAPIv3",
      ),
    ]);
    expect(problemsOf({ type: "array", items: string, maxItems: 10, ...unique })).toEqual([]);
  });

  it("cannot compare items of atomic lists with previous ones", () => {
    const items = { ...string, ...rule("self == oldSelf") };
    expect(problemsOf(texts({ items, maxItems: 5 }))).toEqual([
      expect.stringContaining(
        "oldSelf cannot be used on the uncorrelatable portion of the schema within schema.properties[x]",
      ),
    ]);
  });
});
