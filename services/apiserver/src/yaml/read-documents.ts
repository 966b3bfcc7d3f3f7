import { YAML_OPTIONS, repeatedKeys } from "@trireme/api";
import { TriremeError, isRecord, withoutStacks } from "@trireme/base";
import { LineCounter, type YAMLMap, isAlias, isMap, isScalar, isSeq, parseAllDocuments } from "yaml";

/** Limits what aliases and merge keys copy in one text ("billion laughs"), in characters plus values. */
const MAX_COPIED = 3 * 1024 * 1024;

export interface YamlDocument {
  readonly value: unknown;
  /** Duplicate key messages, worded like those of Go's YAML decoder. The last value of a duplicate key wins. */
  readonly repeated: readonly string[];
}

/** Parses a multi-document YAML string. Throws BadRequest, identifying the invalid document by position. */
export function readDocuments(text: string): YamlDocument[] {
  const lines = new LineCounter();
  const converter = new Converter();
  const options = { ...YAML_OPTIONS, lineCounter: lines, prettyErrors: false };
  return withoutStacks(() => [...parseAllDocuments(text, options)]).map((document, index) => {
    try {
      const [error] = document.errors;
      if (error !== undefined) {
        const { line, col } = lines.linePos(error.pos[0]);
        throw new Error(`${error.message} at line ${line}, column ${col}`);
      }
      const repeated = repeatedKeys(document.contents).map(({ name, offset }) => {
        return `line ${lines.linePos(offset).line}: key ${JSON.stringify(name)} already set in map`;
      });
      return { value: converter.convertDocument(document.contents), repeated };
    } catch (thrown) {
      throw new TriremeError("BadRequest", `document ${index + 1}: ${(thrown as Error).message}`, { cause: thrown });
    }
  });
}

/** Converts syntax trees to values in linear time. The library's `toJS` searches the whole document for each alias. */
class Converter {
  private readonly anchors = new Map<string, { readonly value: unknown; readonly size: number }>();
  /** Of all values so far, with their aliases expanded. */
  private size = 0;
  private copied = 0;

  convertDocument(contents: unknown): unknown {
    this.anchors.clear();
    return this.convert(contents);
  }

  private convert(node: unknown): unknown {
    if (node === null) return null;
    if (isAlias(node)) {
      const anchored = this.anchors.get(node.source);
      if (anchored === undefined) throw new Error(`anchor "${node.source}" must be complete before its alias`);
      this.size += anchored.size;
      this.charge(anchored.size);
      return anchored.value;
    }
    const start = this.size++;
    let value: unknown;
    if (isScalar(node)) value = node.value;
    else if (isSeq(node)) value = node.items.map((item) => this.convert(item));
    else if (isMap(node)) value = this.convertMap(node);
    else throw new Error("unsupported value: not representable in JSON");
    if (typeof value === "string") this.size += value.length;
    if (node.anchor) this.anchors.set(node.anchor, { value, size: this.size - start });
    return value;
  }

  private convertMap(map: YAMLMap): object {
    const fields = new Map<string, unknown>();
    for (const item of map.items) {
      const key = this.convert(item.key);
      const value = this.convert(item.value);
      // The parser returns a symbol for the merge key `<<`.
      if (typeof key === "symbol") for (const source of [value].flat()) this.merge(source, fields);
      else if (key !== null && typeof key === "object") throw new Error("invalid map key: it must be a scalar");
      else fields.set(String((key as string | number | boolean | null) ?? ""), value);
    }
    return Object.fromEntries(fields);
  }

  private merge(source: unknown, fields: Map<string, unknown>): void {
    if (!isRecord(source)) throw new Error("map merge requires map or sequence of maps as the value");
    const entries = Object.entries(source);
    this.charge(entries.length);
    for (const [key, value] of entries) if (!fields.has(key)) fields.set(key, value);
  }

  private charge(size: number): void {
    this.copied += size;
    if (this.copied > MAX_COPIED) throw new Error("its aliases make it too large; write the object without them");
  }
}
