// Extracts Kubernetes' descriptions and field types into the directory given as the argument. The source is the models
// of @kubernetes/client-node, which are generated from Kubernetes' OpenAPI document.
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";

const MODELS = "node_modules/@kubernetes/client-node/dist/gen/models";
/** A model of a stable API version. The group is part of the name only if it is ambiguous, as in `CoreV1Event`. */
const STABLE = /^((?:[A-Z][a-z]+)?V\d[A-Z]\w*)\.js$/;
const COMMENT = String.raw`(?:/\*\*\n *\* (.*)\n *\*/\n *)?`;
const CLASS = new RegExp(`${COMMENT}export declare class`);
const FIELD = new RegExp(String.raw`${COMMENT}'([^'\n]+)'(\??):`, "g");

interface Attribute {
  readonly name: string;
  readonly baseName: string;
  readonly type: string;
  readonly format: string;
}

/** The comments have escaped quotes, and two spaces between paragraphs. */
const textOf = (comment = ""): string => comment.replaceAll(/\\(.)/g, "$1").replaceAll(/ {2,}/g, "\n\n");

const descriptions: Record<string, object> = {};
const definitions: Record<string, object> = {};
for (const model of readdirSync(MODELS).flatMap((file) => STABLE.exec(file)?.[1] ?? [])) {
  const declaration = readFileSync(`${MODELS}/${model}.d.ts`, "utf8");
  const code = readFileSync(`${MODELS}/${model}.js`, "utf8");
  const attributes = JSON.parse(/attributeTypeMap = (\[.*\]);/s.exec(code)![1]!) as Attribute[];
  const fields = [...declaration.matchAll(FIELD)].map(([, comment, field, mark]) => {
    const { baseName, type, format } = attributes.find(({ name }) => name === field)!;
    const definition = { type, format, isRequired: mark === "" };
    // The comment of such a field describes the type IntOrString instead of the field.
    return { name: baseName, comment: type === "IntOrString" ? "" : comment, definition };
  });
  const described = fields.flatMap(({ name, comment }) => (comment ? [[name, textOf(comment)]] : []));
  descriptions[model] = { about: textOf(CLASS.exec(declaration)![1]), fields: Object.fromEntries(described) };
  definitions[model] = Object.fromEntries(fields.map(({ name, definition }) => [name, definition]));
}

/** Writes a module whose function `name` creates `value`. */
function write(name: string, type: string, value: object): void {
  const header = "// Extracted from @kubernetes/client-node. Copyright The Kubernetes Authors. Apache License 2.0.";
  const json = JSON.stringify(JSON.stringify(value));
  const code = `export const ${name} = (): Record<string, ${type}> => JSON.parse(${json});`;
  writeFileSync(`${process.argv[2]}/${name}.ts`, `${header}\n${code}\n`);
}

mkdirSync(process.argv[2]!, { recursive: true });
write("descriptions", "{ about: string; fields: Record<string, string> }", descriptions);
write("definitions", "Record<string, { type: string; format: string; isRequired: boolean }>", definitions);
