type Shared = readonly [value: unknown, key: string];
/** How to interpret a JSON object: as a schema, a map of named schemas, or literal data such as a default value. */
type Context = "schema" | "schemas" | "data";

const TEXTS: ReadonlySet<string> = new Set(["description", "title", "example", "externalDocs"]);
const CONTEXTS: ReadonlyMap<string, Context> = new Map([
  ["properties", "schemas"],
  ["default", "data"],
  ["enum", "data"],
]);

/**
 * Returns an equivalent schema that uses far less memory, by stripping descriptions and deduplicating identical
 * subtrees. CRDs often repeat large subschemas such as pod templates.
 */
export function compactSchema(schema: unknown): unknown {
  return share(schema, "schema", new Map())[0];
}

/** Interns a value. Lookup keys are built from the children's short IDs, which keeps the run time linear. */
function share(value: unknown, context: Context, known: Map<string, Shared>): Shared {
  if (typeof value === "string") return remember(`s${value}`, () => value, known);
  if (typeof value !== "object" || value === null) return [value, `p${String(value)}`];
  if (Array.isArray(value)) {
    const items = value.map((item) => share(item, context, known));
    return remember(`a${items.map(([, key]) => key).join("\0")}`, () => items.map(([item]) => item), known);
  }
  const entries = Object.entries(value)
    .filter(([name]) => context !== "schema" || !TEXTS.has(name))
    .map(([name, item]) => [name, share(item, contextOf(context, name), known)] as const);
  const key = `o${entries.map(([name, [, part]]) => `${name}\0${part}`).join("\0")}`;
  return remember(key, () => Object.fromEntries(entries.map(([name, [item]]) => [name, item])), known);
}

function contextOf(context: Context, name: string): Context {
  if (context === "schemas") return "schema";
  return context === "data" ? "data" : (CONTEXTS.get(name) ?? "schema");
}

function remember(key: string, create: () => unknown, known: Map<string, Shared>): Shared {
  const shared = known.get(key) ?? [create(), `#${known.size}`];
  known.set(key, shared);
  return shared;
}
