import { YAML_OPTIONS, repeatedKeys } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { LineCounter, parseAllDocuments } from "yaml";

/** Limits the expansion of aliases ("billion laughs"). */
const MAX_ALIASES = 100;

export interface YamlDocument {
  readonly value: unknown;
  /** Duplicate key messages, worded like those of Go's YAML decoder. The last value of a duplicate key wins. */
  readonly repeated: readonly string[];
}

/** Parses a multi-document YAML string. Throws BadRequest, identifying the invalid document by position. */
export function readDocuments(text: string): YamlDocument[] {
  const lines = new LineCounter();
  const documents = parseAllDocuments(text, { ...YAML_OPTIONS, lineCounter: lines });
  if ("empty" in documents) return [];
  return documents.map((document, index) => {
    try {
      const [error] = document.errors;
      if (error !== undefined) throw error;
      const repeated = repeatedKeys(document.contents).map(({ name, offset }) => {
        return `line ${lines.linePos(offset).line}: key ${JSON.stringify(name)} already set in map`;
      });
      return { value: document.toJS({ maxAliasCount: MAX_ALIASES }), repeated };
    } catch (thrown) {
      throw new TriremeError("BadRequest", `document ${index + 1}: ${(thrown as Error).message}`, { cause: thrown });
    }
  });
}
