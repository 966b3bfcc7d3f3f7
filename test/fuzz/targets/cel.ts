import { RULE_FUNCTIONS } from "../../../libs/api-machinery/src/rules/functions.ts";
import { DYN, compile, evaluate } from "../../../libs/cel/src/index.ts";
import { readAll } from "../examples.ts";

/** A tenth of the budget of a rule. */
const BUDGET = 100_000;
const SELF = { a: 1, ratio: 0.5, name: "ünï😀", list: [3, 1, 2], names: ["a", "b"], map: { k: "v" }, any: null };
const environment = { variables: new Map([["self", DYN]]), functions: RULE_FUNCTIONS };

/** The lines and strings of the unit tests that are expressions. */
export const seeds = readAll("libs/cel/src/*.test.ts", "libs/api-machinery/src/{rules,custom-schema}/*.test.ts")
  .flatMap((text) => text.split(/["\n]| && /))
  .map((text) => text.trim())
  .filter((text) => typeof compile(text, environment) !== "string");

export function run(data: Buffer): void {
  const program = compile(data.toString(), environment);
  if (typeof program !== "string") evaluate(program, new Map([["self", SELF]]), BUDGET);
}
