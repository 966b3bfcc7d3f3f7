/**
 * Parser options and a duplicate key check for the `yaml` package. Like kubectl, the API parses YAML 1.1 but treats
 * timestamps and sexagesimal numbers as strings.
 */
import { exactNumber, toInt64 } from "@trireme/base";
import { fromBase64 } from "./base64.ts";

const NUMBER = /^[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?$/;
const RADIX_INTEGER = /^([-+]?)0(?:([xX][0-9a-fA-F]+|[bB][01]+)|[oO]?([0-7]+))$/;

/** Parses a plain scalar as a number, or returns it unchanged if it is not numeric. Underscores separate digits. */
function numberIn(text: string): number | bigint | string {
  const plain = text.replaceAll("_", "");
  const [, sign, prefixed, octal] = RADIX_INTEGER.exec(plain) ?? [];
  if (sign !== undefined)
    return toInt64(BigInt(prefixed === undefined ? `0o${octal}` : `0${prefixed}`) * (sign === "-" ? -1n : 1n));
  const value = NUMBER.test(plain) ? Number(plain) : Number.NaN;
  // Normalize -0 to 0. Keep the value as a string if it is not numeric or overflows a double.
  return Number.isFinite(value) ? exactNumber(value || 0, plain) : text;
}

interface ScalarTag {
  readonly tag: string;
  readonly default: boolean;
  readonly test?: RegExp;
  readonly resolve: (text: string, onError: (message: string) => void) => unknown;
}

const SCALARS: ScalarTag[] = [
  { tag: "tag:yaml.org,2002:null", default: true, test: /^(?:~|null|Null|NULL)?$/, resolve: () => null },
  {
    tag: "tag:yaml.org,2002:bool",
    default: true,
    test: /^(?:[yYnN]|yes|Yes|YES|no|No|NO|true|True|TRUE|false|False|FALSE|on|On|ON|off|Off|OFF)$/,
    resolve: (text) => /^(?:y|t|on)/i.test(text),
  },
  { tag: "tag:yaml.org,2002:int", default: true, test: /^[-+]?\.?[0-9]/, resolve: numberIn },
  { tag: "tag:yaml.org,2002:float", default: false, resolve: numberIn },
  {
    tag: "tag:yaml.org,2002:float",
    default: true,
    test: /^(?:[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))$/,
    resolve: (text, onError) => onError(`unsupported value: ${text}: not representable in JSON`),
  },
  {
    tag: "tag:yaml.org,2002:binary",
    default: false,
    resolve: (text) => new TextDecoder().decode(fromBase64(text.replaceAll(/\s/g, ""))),
  },
];

/**
 * Options for `parseAllDocuments`. The built-in duplicate key check is quadratic, so use {@link repeatedKeys} instead.
 */
export const YAML_OPTIONS = {
  version: "1.1",
  schema: "failsafe",
  merge: true,
  uniqueKeys: false,
  customTags: SCALARS,
} as const;

/** An AST node from the `yaml` package: a scalar, map or sequence. */
interface YamlNode {
  readonly value?: unknown;
  readonly range?: readonly number[] | null;
  readonly items?: readonly (YamlNode | { readonly key: YamlNode; readonly value: YamlNode | null })[];
}

/** Maximum number of duplicate keys reported. */
const MAX_REPEATED = 100;

/** A duplicate key in a map. */
export interface RepeatedYamlKey {
  readonly name: string;
  readonly offset: number;
}

/**
 * Returns the duplicate keys in a YAML document (the last value wins). Runs in linear time, whereas the check in the
 * `yaml` package is quadratic.
 */
export function repeatedKeys(contents: unknown): readonly RepeatedYamlKey[] {
  const repeated: RepeatedYamlKey[] = [];
  const left = [contents as YamlNode | null];
  while (left.length > 0 && repeated.length < MAX_REPEATED) {
    const seen = new Set<unknown>();
    for (const item of left.pop()?.items ?? []) {
      if (!("key" in item)) {
        left.push(item);
        continue;
      }
      const { value: name, range } = item.key;
      // The merge key `<<` may be repeated. Non-scalar keys are not checked, since manifests do not use them.
      if (name !== "<<" && seen.has(name)) repeated.push({ name: String(name), offset: range?.[0] ?? 0 });
      if (name !== undefined) seen.add(name);
      left.push(item.value);
    }
  }
  return repeated.toSorted((a, b) => a.offset - b.offset);
}
