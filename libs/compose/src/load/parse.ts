import { withoutStacks } from "@trireme/base";
import {
  type Document,
  LineCounter,
  type YAMLMap,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  parseAllDocuments,
  visit,
} from "yaml";
import { ComposeError, type Place } from "../error.ts";
import { type Scope, Value } from "../value.ts";

/** Bounds the expansion of aliases, which can be recursive or exponentially large. */
const MAX_VALUES = 200_000;
const MAX_DEPTH = 100;

type Substitute = (text: string, place: Place) => string;

interface Syntax {
  readonly lineCounter: LineCounter;
  readonly documents: Document[];
}

/** The syntax tree of the last text. A load parses a file twice, first for the name of the project. */
export type SyntaxCache = Map<string, Syntax>;

/** Parses the documents of a file. Expands aliases and merge keys, and passes each scalar through `substitute`. */
export function parseFile(
  file: string,
  text: string,
  scope: Scope,
  substitute: Substitute,
  cache?: SyntaxCache,
): Value[] {
  const { lineCounter, documents: parsed } = syntaxOf(file, text, cache);
  const placeAt = (offset = 0): Place => {
    const { line, col } = lineCounter.linePos(offset);
    return { file, line, column: col };
  };
  let count = 0;
  /** The node of each alias. */
  let anchored: Map<unknown, unknown> | undefined;

  function valueOf(document: Document, written: unknown, path: string, depth: number, keyPlace?: Place): Value {
    const node = isAlias(written) ? (anchored ??= resolveAliases(document)).get(written) : written;
    const source = isNode(node) ? node : written;
    const place = isNode(source) ? placeAt(source.range?.[0]) : (keyPlace ?? placeAt());
    if (isAlias(source)) {
      throw new ComposeError("syntax", place, `unknown anchor "${source.source}"`, `define &${source.source} above`);
    }
    if (++count > MAX_VALUES) {
      throw new ComposeError("syntax", place, "aliases expand to too many values", "remove recursive aliases");
    }
    if (depth > MAX_DEPTH) throw tooDeep(place);
    const origin = { scope, path, place, keyPlace: keyPlace ?? place, tag: isNode(node) ? node.tag : undefined };
    if (isMap(node)) return new Value(fieldsOf(document, node, path, depth + 1), origin);
    if (isSeq(node))
      return new Value(
        node.items.map((item, at) => valueOf(document, item, `${path}[${at}]`, depth + 1)),
        origin,
      );
    if (!isScalar(node) || node.value === null) return new Value(null, origin);
    // Numbers keep their spelling, so that the file mode 0440 is not read as decimal.
    return new Value(substitute(String(typeof node.value === "number" ? node.source : node.value), place), origin);
  }

  function fieldsOf(document: Document, map: YAMLMap, path: string, depth: number): Map<string, Value> {
    const fields = new Map<string, Value>();
    const written = new Set<string>();
    for (const { key, value } of map.items) {
      const place = placeAt((isNode(key) ? key : map).range?.[0]);
      if (isCollection(key))
        throw new ComposeError("syntax", place, "a key must be text", "quote the key or its value");
      const name = String(key);
      if (written.has(name)) throw new ComposeError("syntax", place, "duplicate key", "remove one of them");
      written.add(name);
      if (name !== "<<") {
        fields.set(name, valueOf(document, value, path === "" ? name : `${path}.${name}`, depth, place));
        continue;
      }
      for (const source of isSeq(value) ? value.items : [value]) {
        const merged = valueOf(document, source, path, depth);
        if (merged.type !== "mapping") merged.fail("only mappings can be merged with <<", "use KEY: value", "syntax");
        for (const [other, field] of merged.fields) if (!fields.has(other)) fields.set(other, field);
      }
    }
    return fields;
  }

  const documents = parsed.map((document) => {
    const [error] = document.errors;
    anchored = undefined;
    if (error === undefined) return valueOf(document, document.contents, "", 0);
    const place = placeAt(error.pos[0]);
    if (error.code === "TAB_AS_INDENT")
      throw new ComposeError("tab", place, "tab in indentation", "indent with spaces");
    throw new ComposeError("syntax", place, error.message, 'check the indentation, and quote text that contains ": "');
  });
  return documents.filter(({ type }) => type !== "null");
}

function syntaxOf(file: string, text: string, cache: SyntaxCache = new Map()): Syntax {
  if (cache.has(text)) return cache.get(text)!;
  // Only the last text is kept, since a syntax tree takes 70 times its size.
  cache.clear();
  const lineCounter = new LineCounter();
  try {
    // The library's check for duplicate keys is quadratic.
    const options = { lineCounter, prettyErrors: false, uniqueKeys: false };
    const syntax = { lineCounter, documents: withoutStacks(() => parseAllDocuments(text, options)) };
    cache.set(text, syntax);
    return syntax;
  } catch (thrown) {
    // The library has no limit for its recursion.
    throw thrown instanceof RangeError ? tooDeep({ file, line: 1, column: 1 }) : thrown;
  }
}

/** Maps each alias to its node in one pass. The library's `resolve` searches the whole document for each. */
function resolveAliases(document: Document): Map<unknown, unknown> {
  const anchors = new Map<string, unknown>();
  const aliases = new Map<unknown, unknown>();
  visit(document, {
    Node(_, node) {
      if (isAlias(node)) aliases.set(node, anchors.get(node.source));
      else if (node.anchor) anchors.set(node.anchor, node);
    },
  });
  return aliases;
}

function tooDeep(place: Place): ComposeError {
  return new ComposeError("syntax", place, `nested deeper than ${MAX_DEPTH} levels`, "remove recursive aliases");
}
