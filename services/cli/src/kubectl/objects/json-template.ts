import { allAt, parseJsonPath } from "@trireme/api";
import { TriremeError } from "@trireme/base";

type Render = (current: unknown, root: unknown) => string;
type Select = (current: unknown, root: unknown) => unknown[];

/** Text, or an action in braces. Quoted strings may contain braces. */
const TOKEN = /[^{]+|\{(?:"(?:[^"\\]|\\.)*"|'[^']*'|[^}"'])*\}|\{/g;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r" };

/** Compiles a JSONPath template of kubectl, such as `{range .items[*]}{.metadata.name}{"\n"}{end}`. Throws BadRequest. */
export function compileTemplate(template: string): (root: unknown) => string {
  const render = compileBlock(template.match(TOKEN) ?? [], false);
  return (root) => render(root, root);
}

/** Consumes tokens up to the end of the template or of the current range. */
function compileBlock(tokens: string[], isRange: boolean): Render {
  const parts: Render[] = [];
  for (let token = tokens.shift(); token !== undefined; token = tokens.shift()) {
    const text = token;
    const action = text.slice(1, -1).trim();
    if (text === "{") throw new TriremeError("BadRequest", "invalid JSONPath template: unclosed {");
    if (!text.startsWith("{")) parts.push(() => text);
    else if (action === "end" && isRange) break;
    else if (/^["']/.test(action)) {
      parts.push(() => action.slice(1, -1).replaceAll(/\\(.)/g, (_, char: string) => ESCAPES[char] ?? char));
    } else if (action.startsWith("range ")) {
      const select = compilePath(action.slice("range ".length).trim());
      const body = compileBlock(tokens, true);
      parts.push((current, root) =>
        select(current, root)
          .map((item) => body(item, root))
          .join(""),
      );
    } else {
      const select = compilePath(action);
      parts.push((current, root) => select(current, root).map(formatValue).join(" "));
    }
  }
  return (current, root) => parts.map((part) => part(current, root)).join("");
}

/** Compiles a path. Adds `$`, `@` and recursive descent to the syntax of CustomResourceDefinitions. */
export function compilePath(text: string): Select {
  const [first = [], ...descents] = text
    .replace(/^[$@]/, "")
    .split("..")
    .map((part, i) => {
      const path = i === 0 && (part === "" || part === ".") ? [] : parseJsonPath(i === 0 ? part : `.${part}`);
      if (path === undefined) throw new TriremeError("BadRequest", `invalid or unsupported JSONPath "${text}"`);
      return path;
    });
  return (current, root) => {
    let values = allAt(first, text.startsWith("$") ? root : current);
    for (const path of descents) values = values.flatMap(descendants).flatMap((value) => allAt(path, value));
    return values;
  };
}

function descendants(value: unknown): unknown[] {
  return typeof value === "object" && value !== null ? [value, ...Object.values(value).flatMap(descendants)] : [];
}

function formatValue(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}
