import { execFileSync } from "node:child_process";
import { type Plugin, build } from "esbuild";
import { expect, it } from "vitest";
import { keepByteOrderMarks } from "./byte-order-marks.ts";

const TEXT = `\ufeff${"x".repeat(100)}`;
const PROGRAM = `
  import { decodeObject, encodeObject } from "../../services/apiserver/src/storage/codec.ts";
  process.stdout.write(decodeObject(encodeObject({ metadata: { name: process.argv[2] } }), 1).metadata.name);`;

/** Bundles the codec of stored objects, and runs it without msgpackr's native module, as in a release. */
async function roundTrip(text: string, plugins: Plugin[]): Promise<string> {
  const stdin = { contents: PROGRAM, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, plugins, bundle: true, platform: "node", format: "esm", write: false });
  return execFileSync(process.execPath, ["--input-type=module", "-", text], {
    input: outputFiles[0]!.text,
    env: { MSGPACKR_NATIVE_ACCELERATION_DISABLED: "true" },
    encoding: "utf8",
  });
}

it("keeps the byte order mark of a stored string", async () => {
  expect(await roundTrip(TEXT, [keepByteOrderMarks])).toBe(TEXT);
});

it("is still needed", async () => {
  expect(await roundTrip(TEXT, [])).toBe(TEXT.slice(1));
});
