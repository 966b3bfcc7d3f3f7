import {
  Quantity,
  dns1035LabelProblems,
  dnsLabelProblems,
  dnsSubdomainProblems,
  isQuantity,
  labelValueProblems,
  parseQuantity,
  qualifiedNameProblems,
} from "@trireme/api";
import {
  BOOL,
  DOUBLE,
  EvaluationError,
  INT,
  Opaque,
  Optional,
  type Overload,
  STRING,
  define,
  delayed,
  functionsWith,
  listOf,
  method,
  opaque,
  optionalOf,
} from "@trireme/cel";
import { hasFormat } from "./formats.ts";

type Amount = Opaque<Quantity>;

const QUANTITY = opaque("kubernetes.Quantity");
const NANO = 1_000_000_000n;
const READS = { cost: ([size = 0]: readonly number[]) => Math.ceil(size * 0.1) };

const amount = (quantity: Quantity): Amount => new Opaque("kubernetes.Quantity", String(quantity.nanos), quantity);

function parse(text: string): Amount {
  if (isQuantity(text)) return amount(parseQuantity(text));
  throw new EvaluationError(
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
  );
}

const isInteger = ({ content: { nanos } }: Amount): boolean => nanos % NANO === 0n;

function toInteger(value: Amount): bigint {
  if (isInteger(value)) return value.content.nanos / NANO;
  throw new EvaluationError("cannot convert value to integer");
}

const ofInteger = (value: bigint): Quantity => new Quantity(value * NANO, "DecimalSI");

const QUANTITIES: readonly Overload[] = [
  define("quantity", [STRING], QUANTITY, ([text]) => parse(text), READS),
  define("isQuantity", [STRING], BOOL, ([text]) => isQuantity(text), READS),
  // Kubernetes documents `sign` as a method but implements it as a function, so support both.
  ...[define, method].map((declare) =>
    declare("sign", [QUANTITY], INT, ([{ content }]: [Amount]) => BigInt(content.cmp(Quantity.zero))),
  ),
  method("isInteger", [QUANTITY], BOOL, ([value]) => isInteger(value)),
  method("asInteger", [QUANTITY], INT, ([value]) => toInteger(value)),
  method("asApproximateFloat", [QUANTITY], DOUBLE, ([{ content }]: [Amount]) => Number(content.nanos) / Number(NANO)),
  method("isGreaterThan", [QUANTITY, QUANTITY], BOOL, ([a, b]: Amount[]) => a!.content.cmp(b!.content) > 0),
  method("isLessThan", [QUANTITY, QUANTITY], BOOL, ([a, b]: Amount[]) => a!.content.cmp(b!.content) < 0),
  method("compareTo", [QUANTITY, QUANTITY], INT, ([a, b]: Amount[]) => BigInt(a!.content.cmp(b!.content))),
  method("add", [QUANTITY, QUANTITY], QUANTITY, ([a, b]: Amount[]) => amount(a!.content.add(b!.content))),
  method("add", [QUANTITY, INT], QUANTITY, ([a, b]: [Amount, bigint]) => amount(a.content.add(ofInteger(b)))),
  method("sub", [QUANTITY, QUANTITY], QUANTITY, ([a, b]: Amount[]) => amount(a!.content.sub(b!.content))),
  method("sub", [QUANTITY, INT], QUANTITY, ([a, b]: [Amount, bigint]) => amount(a.content.sub(ofInteger(b)))),
];

type Check = (text: string) => readonly string[];

const FORMAT = opaque("kubernetes.NamedFormat");
/** Adapts a name validator for name prefixes, which may end in a hyphen. */
const asPrefix =
  (check: Check): Check =>
  (text) =>
    check(text.replace(/-$/, "a"));
const asFormat =
  (format: string, problem: string): Check =>
  (text) =>
    hasFormat(format, text) ? [] : [problem];

const FORMATS: Readonly<Record<string, Check>> = {
  dns1123Label: dnsLabelProblems,
  dns1123Subdomain: dnsSubdomainProblems,
  dns1035Label: dns1035LabelProblems,
  qualifiedName: qualifiedNameProblems,
  dns1123LabelPrefix: asPrefix(dnsLabelProblems),
  dns1123SubdomainPrefix: asPrefix(dnsSubdomainProblems),
  dns1035LabelPrefix: asPrefix(dns1035LabelProblems),
  labelValue: labelValueProblems,
  uri: asFormat("uri", "must be a valid URI"),
  uuid: asFormat("uuid", "does not match the UUID format"),
  byte: asFormat("byte", "invalid base64"),
  date: asFormat("date", "invalid date"),
  datetime: asFormat("datetime", "invalid datetime"),
};

const named = (name: string): Opaque<Check> => new Opaque("kubernetes.NamedFormat", name, FORMATS[name]!);

const FORMAT_FUNCTIONS: readonly Overload[] = [
  ...Object.keys(FORMATS).map((name) => define(`format.${name}`, [], FORMAT, () => named(name))),
  define("format.named", [STRING], optionalOf(FORMAT), ([name]: [string]) =>
    Object.hasOwn(FORMATS, name) ? new Optional(named(name)) : Optional.none,
  ),
  method(
    "validate",
    [FORMAT, STRING],
    optionalOf(listOf(STRING)),
    ([format, text]: [Opaque<Check>, string]) => {
      const problems = format.content(text);
      return problems.length === 0 ? Optional.none : new Optional(problems);
    },
    { cost: ([, text = 0]) => Math.ceil(text * 0.1) * 32 },
  ),
];

/** The CEL functions that Kubernetes provides to all rules. */
export const RULE_FUNCTIONS = functionsWith([...delayed(10, QUANTITIES), ...FORMAT_FUNCTIONS]);
