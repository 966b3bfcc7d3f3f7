import {
  type Document,
  LineCounter,
  type YAMLMap,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  parseAllDocuments,
} from "yaml";
import { ComposeError, type Place } from "../error.ts";
import { type Scope, Value } from "../value.ts";

/** Bounds the expansion of aliases, which can be recursive or exponentially large. */
const MAX_VALUES = 200_000;
const MAX_PATH_LENGTH = 1000;

type Substitute = (text: string, place: Place) => string;

/** Parses the documents of a file. Expands aliases and merge keys, and passes each scalar through `substitute`. */
export function parseFile(file: string, text: string, scope: Scope, substitute: Substitute): Value[] {
  const lineCounter = new LineCounter();
  const placeAt = (offset = 0): Place => {
    const { line, col } = lineCounter.linePos(offset);
    return { file, line, column: col };
  };
  let count = 0;

  function valueOf(document: Document, written: unknown, path: string, keyPlace?: Place): Value {
    const node = isAlias(written) ? written.resolve(document) : written;
    const source = isNode(node) ? node : written;
    const place = isNode(source) ? placeAt(source.range?.[0]) : (keyPlace ?? placeAt());
    if (isAlias(source)) {
      throw new ComposeError("syntax", place, `unknown anchor "${source.source}"`, `define &${source.source} above`);
    }
    if (++count > MAX_VALUES || path.length > MAX_PATH_LENGTH) {
      throw new ComposeError("syntax", place, "aliases expand to too many values", "remove recursive aliases");
    }
    const origin = { scope, path, place, keyPlace: keyPlace ?? place, tag: isNode(node) ? node.tag : undefined };
    if (isMap(node)) return new Value(fieldsOf(document, node, path), origin);
    if (isSeq(node))
      return new Value(
        node.items.map((item, at) => valueOf(document, item, `${path}[${at}]`)),
        origin,
      );
    if (!isScalar(node) || node.value === null) return new Value(null, origin);
    // Numbers keep their spelling, so that the file mode 0440 is not read as decimal.
    return new Value(substitute(String(typeof node.value === "number" ? node.source : node.value), place), origin);
  }

  function fieldsOf(document: Document, map: YAMLMap, path: string): Map<string, Value> {
    const fields = new Map<string, Value>();
    for (const { key, value } of map.items) {
      const name = String(key);
      if (name !== "<<") {
        const place = placeAt((isNode(key) ? key : map).range?.[0]);
        fields.set(name, valueOf(document, value, path === "" ? name : `${path}.${name}`, place));
        continue;
      }
      for (const source of isSeq(value) ? value.items : [value]) {
        const merged = valueOf(document, source, path);
        if (merged.type !== "mapping") merged.fail("only mappings can be merged with <<", "use KEY: value", "syntax");
        for (const [other, field] of merged.fields) if (!fields.has(other)) fields.set(other, field);
      }
    }
    return fields;
  }

  const documents = parseAllDocuments(text, { lineCounter, prettyErrors: false }).map((document) => {
    const [error] = document.errors;
    if (error === undefined) return valueOf(document, document.contents, "");
    const place = placeAt(error.pos[0]);
    if (error.code === "TAB_AS_INDENT")
      throw new ComposeError("tab", place, "tab in indentation", "indent with spaces");
    if (error.code === "DUPLICATE_KEY") throw new ComposeError("syntax", place, "duplicate key", "remove one of them");
    throw new ComposeError("syntax", place, error.message, 'check the indentation, and quote text that contains ": "');
  });
  return documents.filter(({ type }) => type !== "null");
}
