/**
 * A `buf generate` plugin. Runs ts-proto, and replaces the allocations of its output with those of `src/bytes.ts`.
 * ts-proto has no options for this.
 */
import { execFileSync } from "node:child_process";
import { readResponse, writeResponse } from "./protocol.ts";

const REPLACEMENTS = [
  { helper: "NO_BYTES", from: /Buffer\.alloc\(0\)/g, to: "NO_BYTES" },
  { helper: "asBuffer", from: /Buffer\.from\(reader\.bytes\(\)\)/g, to: "asBuffer(reader.bytes())" },
  { helper: "serialize", from: /Buffer\.from\((\w+)\.encode\(value\)\.finish\(\)\)/g, to: "serialize($1, value)" },
];

function rewrite(source: string): string {
  const used = REPLACEMENTS.filter(({ from }) => source.search(from) >= 0);
  if (used.length === 0) return source;
  const imports = `import { ${used.map(({ helper }) => helper).join(", ")} } from "@trireme/proto/bytes";\n`;
  return used.reduce((text, { from, to }) => text.replace(from, to), source).replace(/^(?=import )/m, imports);
}

const response = execFileSync(process.execPath, ["node_modules/.bin/protoc-gen-ts_proto"], {
  stdio: ["inherit", "pipe", "inherit"],
  maxBuffer: Infinity,
});
const files = readResponse(response);
for (const { from } of REPLACEMENTS) {
  if (files.some(({ content }) => content.search(from) >= 0)) continue;
  throw new Error(`the output of ts-proto no longer matches ${from}; update REPLACEMENTS in ${import.meta.filename}`);
}
writeResponse(files.map(({ name, content }) => ({ name, content: rewrite(content) })));
