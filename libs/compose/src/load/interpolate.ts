import { ComposeError, type Place } from "../error.ts";
import { MissingVariable } from "./stored-secrets.ts";

export interface Interpolation {
  readonly lookup: (name: string) => string | undefined;
  /** Collects the variables that are used without a value or a default. */
  readonly unset: Map<string, Place>;
}

const MAX_NESTING = 100;
/** Bounds the characters that variables add to a text. In an env file, each line can double a value. */
const MAX_GROWTH = 2 ** 21;

const NAME = /^[A-Za-z_]\w*/;
const EXPRESSION = /^([A-Za-z_]\w*)(?:(:?)([-+?])(.*))?$/s;

/** Replaces `$NAME`, `${NAME}`, `$$`, and the forms with `-`, `+` and `?`, which may be nested. */
export function interpolate(text: string, place: Place, context: Interpolation): string {
  let out = "";
  let rest = text;
  for (let at = rest.indexOf("$"); at >= 0; at = rest.indexOf("$")) {
    out += rest.slice(0, at);
    rest = rest.slice(at + 1);
    const name = NAME.exec(rest)?.[0];
    if (name !== undefined) {
      out += evaluate(name, place, context);
      rest = rest.slice(name.length);
    } else if (rest.startsWith("{")) {
      const end = closingBrace(rest) ?? malformed(`$${rest}`, place);
      out += evaluate(rest.slice(1, end), place, context);
      rest = rest.slice(end + 1);
    } else {
      out += "$";
      if (rest.startsWith("$")) rest = rest.slice(1);
    }
    if (out.length > text.length + MAX_GROWTH)
      throw new ComposeError("variable", place, "variables expand to more than 2 MiB", "put large values into files");
  }
  return out + rest;
}

function closingBrace(text: string): number | undefined {
  let depth = 0;
  for (let at = 0; at < text.length && depth <= MAX_NESTING; at++) {
    if (text[at] === "{") depth++;
    if (text[at] === "}" && --depth === 0) return at;
  }
  return undefined;
}

function evaluate(expression: string, place: Place, context: Interpolation): string {
  const [, name = "", colon, operator, word = ""] =
    EXPRESSION.exec(expression) ?? malformed(`\${${expression}}`, place);
  const value = context.lookup(name);
  const isSet = value !== undefined && !(colon === ":" && value === "");
  if (operator === "+") return isSet ? interpolate(word, place, context) : "";
  if (isSet) return value;
  if (operator === "-") return interpolate(word, place, context);
  if (operator === "?") {
    const message = `required variable ${name} is missing a value${word && `: ${interpolate(word, place, context)}`}`;
    const fix = `set ${name} in the environment or in the file .env; plan and apply also find it after \`tri secret set ${name}\``;
    throw Object.assign(new MissingVariable("variable", place, message, fix), { variable: name });
  }
  if (!context.unset.has(name)) context.unset.set(name, place);
  return "";
}

function malformed(text: string, place: Place): never {
  const fix = "write ${NAME} or ${NAME:-default} for a variable, and $$ for a dollar sign";
  const message = place.isSecret ? "invalid interpolation" : `invalid interpolation ${JSON.stringify(text)}`;
  throw new ComposeError("variable", place, message, fix);
}
