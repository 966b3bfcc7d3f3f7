// `node fetch-program.ts NAME DIR` extracts a program from the Debian package of its name into DIR. It needs no root.
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { downloadProgram } from "./debian.ts";

const [name, dir] = process.argv.slice(2);
if (name === undefined || dir === undefined) throw new Error("usage: node fetch-program.ts NAME DIR");
mkdirSync(dir, { recursive: true });
const work = mkdtempSync(`${dir}/.${name}-`);
try {
  writeFileSync(`${work}/${name}`, downloadProgram(work, name, name), { mode: 0o755 });
  renameSync(`${work}/${name}`, `${dir}/${name}`);
} catch (thrown) {
  console.error((thrown as Error).message);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true });
}
