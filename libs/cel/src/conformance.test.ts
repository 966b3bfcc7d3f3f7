/** The conformance cases of the CEL specification, in the environment of Kubernetes (k8s.io/apiserver/pkg/cel). */
import { inspect, isDeepStrictEqual } from "node:util";
import { tests } from "@bufbuild/cel-spec/testdata/conformance.js";
import { expect, it } from "vitest";
import { DYN, type Type, formatType, listOf, mapOf, optionalOf } from "./check/types.ts";
import { compile, evaluate, functionsWith } from "./program.ts";
import { TypeValue, Uint } from "./values/values.ts";

/** A `cel.expr.Value` or `cel.expr.Type` in the JSON encoding of protobuf: one field, whose name is the kind. */
// oxlint-disable-next-line typescript/no-explicit-any
type OneOf = Record<string, any>;

/** A `cel.expr.conformance.test.SimpleTest`. */
interface Case {
  readonly name: string;
  readonly expr: string;
  readonly container?: string;
  readonly typeEnv?: readonly { readonly name: string; readonly ident?: { readonly type: OneOf } }[];
  readonly bindings?: Readonly<Record<string, { readonly value: OneOf }>>;
  readonly disableCheck?: boolean;
  readonly checkOnly?: boolean;
  readonly value?: OneOf;
  readonly typedResult?: { readonly result?: OneOf; readonly deducedType: OneOf };
  readonly evalError?: unknown;
}

const CASES = tests.suites!.flatMap((file) =>
  (file.suites ?? []).flatMap((section) =>
    (section.tests ?? []).map(({ original }) => ({
      ...(original as unknown as Case),
      name: `${file.name}/${section.name}/${original.name}`,
    })),
  ),
);

/** The cases that differ in Kubernetes: the expected outcome, and their names by section. */
const DIALECT: readonly (readonly [RegExp, Readonly<Record<string, string>>])[] = [
  // ValidateHomogeneousAggregateLiterals: the elements of a literal have one type.
  [
    /expected type/,
    {
      "comparisons/eq_literal": `not_eq_list_null, eq_list_mixed_type_numbers, not_eq_list_mixed_type_numbers,
        not_eq_list_false_vs_types, not_eq_map_null, eq_map_mixed_type_numbers, not_eq_map_false_vs_types,
        eq_map_value_mixed_types, not_eq_list_elem_null, not_eq_map_value_null`,
      "comparisons/in_list_literal": "elem_in_mixed_type_list, elem_in_mixed_type_list_cross_type",
      "comparisons/in_map_literal": "key_in_mixed_key_type_map, key_in_mixed_key_type_map_cross_type",
      "conversions/dyn": "dyn_heterogeneous_list",
      "fields/map_fields": `map_key_int64, map_key_uint64, map_key_mixed_type, map_key_mixed_numbers_double_key,
        map_key_mixed_numbers_lossy_double_key, map_key_mixed_numbers_uint_key, map_key_mixed_numbers_int_key,
        map_value_mix_type`,
      "fields/quoted_map_fields": "field_access_dash, has_field_dash",
      "fields/qualified_identifier_resolution": "map_value_repeat_key_heterogeneous",
      "fields/in": "mixed_numbers_and_keys_present, mixed_numbers_and_keys_absent",
      "macros/exists": `list_elem_type_shortcircuit, list_elem_type_exhaustive, map_key_type_shortcircuit,
        map_key_type_exhaustive`,
      "macros/all": "list_elem_type_shortcircuit, list_elem_type_exhaustive",
      "macros2/exists": `list_elem_type_shortcircuit, list_elem_type_exhaustive, map_key_type_shortcircuit,
        map_key_type_exhaustive`,
      "macros2/all": "list_elem_type_shortcircuit, list_elem_type_exhaustive, list_elem_type_error_exhaustive",
      "optionals/optionals": `optional_chaining_13, map_key_mixed_type_optindex_value,
        map_key_mixed_numbers_double_key_optindex_value, map_key_mixed_numbers_uint_key_optindex_value,
        map_key_mixed_numbers_int_key_optindex_value`,
    },
  ],
  // Every expression is type-checked.
  [
    /undeclared reference|no matching overload|expected type/,
    {
      "basic/variables": "unbound_is_runtime_error",
      "basic/functions": "unbound_is_runtime_error",
      "comparisons/eq_literal": "not_eq_list_length, eq_mixed_types, eq_list_elem_mixed_types",
      "comparisons/ne_literal": "ne_mixed_types",
      "logic/conditional": "mixed_type",
      "logic/AND": "short_circuit_type_left, short_circuit_type_right",
      "logic/OR": "short_circuit_type_left, short_circuit_type_right",
      "parse/receiver_function_names": `as, break, const, continue, else, for, function, if, import, let, loop, package,
        namespace, return, var, void, while`,
      "plumbing/check_inputs": "skip_check",
    },
  ],
  // ValidateTimestampLiterals and ValidateDurationLiterals: the error occurs at compile time.
  [
    /invalid (timestamp|duration) argument/,
    {
      "timestamps/timestamp_range": "from_string_under, from_string_over",
      "timestamps/duration_range": "from_string_under, from_string_over, add_under, add_over, sub_under, sub_over",
    },
  ],
  // Version 2 of the string library. The cases have the `format` of version 4.
  [
    /×10|%d does not support double|\+Inf/,
    {
      "string_ext/format": `scientific notation formatting clause, default precision for scientific notation,
        NaN support for decimal, positive infinity support for decimal, negative infinity support for decimal,
        dyntype support for scientific notation, scientific notation formatting clause in a string variable,
        dyntype NaN/infinity support`,
    },
  ],
  // EnableErrorOnBadPresenceTest is off.
  [
    /^value false$/,
    {
      "optionals/optionals": "map_null_entry_no_such_key, map_present_key_invalid_field",
    },
  ],
];

const PROTOBUF = /TestAllTypes|cel\.expr\.conformance|objectValue|messageType|protobuf(\.\w+\{|")|"wrapper"/;

function reasonToLeaveOut(one: Case): string | undefined {
  if (/^(bindings|block|encoders|math|proto2)_ext\//.test(one.name)) return "an extension that Kubernetes lacks";
  if (PROTOBUF.test(JSON.stringify(one))) return "protobuf messages";
  if (one.container !== undefined) return "a container for names";
  return one.typeEnv?.some(({ ident }) => ident === undefined) ? "functions that the case declares" : undefined;
}

function valueOf(value: OneOf): unknown {
  const [kind, content] = Object.entries(value)[0]!;
  if (kind === "nullValue") return null;
  if (kind === "int64Value") return BigInt(content);
  if (kind === "uint64Value") return new Uint(BigInt(content));
  if (kind === "doubleValue") return Number(content);
  if (kind === "bytesValue") return new Uint8Array(Buffer.from(content, "base64"));
  if (kind === "typeValue") return new TypeValue(content);
  if (kind === "listValue") return (content.values ?? []).map(valueOf);
  if (kind !== "mapValue") return content;
  // The evaluator stores a uint key as an int.
  const keyOf = (key: OneOf): unknown => ("uint64Value" in key ? BigInt(key["uint64Value"]) : valueOf(key));
  return new Map((content.entries ?? []).map(({ key, value }: OneOf) => [keyOf(key), valueOf(value)]));
}

function typeOf({ primitive, wellKnown, listType, mapType, abstractType, ...other }: OneOf): Type {
  if (listType) return listOf(typeOf(listType.elemType));
  if (mapType) return mapOf(typeOf(mapType.keyType), typeOf(mapType.valueType));
  if (abstractType) return optionalOf(typeOf(abstractType.parameterTypes[0]));
  if ("null" in other) return { kind: "null" };
  return "dyn" in other ? DYN : { kind: (primitive ?? wellKnown).toLowerCase().replace("64", "") };
}

/** Returns the outcome of a case that fails, or undefined. Any error matches, as in the runner of cel-go. */
function failureOf(one: Case): string | undefined {
  const variables = new Map(one.typeEnv?.map(({ name, ident }) => [name, typeOf(ident!.type)]));
  const program = compile(one.expr, { variables, functions: functionsWith([]) });
  if (typeof program === "string") return one.evalError && one.disableCheck ? undefined : program.split("\n")[0];
  const type = formatType(program.type);
  if (one.typedResult && type !== formatType(typeOf(one.typedResult.deducedType))) return `type ${type}`;
  if (one.checkOnly) return undefined;
  const bindings = Object.entries(one.bindings ?? {}).map(([name, { value }]) => [name, valueOf(value)] as const);
  const result = evaluate(program, new Map(bindings), 1_000_000);
  if ("error" in result) return one.evalError ? undefined : result.error;
  const expected = valueOf(one.value ?? one.typedResult?.result ?? { boolValue: true });
  return !one.evalError && isDeepStrictEqual(result.value, expected) ? undefined : `value ${inspect(result.value)}`;
}

it("fails only the cases that differ in Kubernetes, and fails each of them", () => {
  const failures = CASES.filter((one) => reasonToLeaveOut(one) === undefined)
    .map((one) => [one.name, failureOf(one)])
    .filter(([, failure]) => failure !== undefined);
  const listed = DIALECT.flatMap(([outcome, sections]) =>
    Object.entries(sections).flatMap(([section, names]) =>
      names.split(/,\s+/).map((name) => [`${section}/${name}`, expect.stringMatching(outcome)]),
    ),
  );
  expect(Object.fromEntries(failures)).toEqual(Object.fromEntries(listed));
});

it("leaves out only the cases that need features outside of Kubernetes", () => {
  const groups = Map.groupBy(CASES, (one) => reasonToLeaveOut(one) ?? "run");
  expect(Object.fromEntries([...groups].map(([reason, cases]) => [reason, cases.length]))).toEqual({
    run: 1410,
    "protobuf messages": 664,
    "an extension that Kubernetes lacks": 263,
    "a container for names": 2,
    "functions that the case declares": 5,
  });
});
