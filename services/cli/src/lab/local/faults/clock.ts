/** A wrong wall clock for Node processes. Time namespaces cannot shift it, and libfaketime fails in the sandboxes. */
import { existsSync } from "node:fs";
import { replaceFileSync } from "@trireme/system";

/** Shifts `Date` by the milliseconds in its own first line, which it reads each second. OpenSSL keeps the real time. */
const PRELOAD = `
const read = () => Number.parseInt(require("node:fs").readFileSync(__filename, "utf8"), 10);
const realNow = Date.now;
let offset = read();
setInterval(() => (offset = read()), 1000).unref();
Date.now = () => realNow() + offset;
globalThis.Date = new Proxy(Date, {
  construct: (real, args, target) => Reflect.construct(real, args.length > 0 ? args : [real.now()], target),
});
`;

/** Creates or changes a clock. `file` ends in `.cjs`. */
export function setClock(file: string, offsetMs: number): void {
  replaceFileSync(file, `${offsetMs};${PRELOAD}`, { mode: 0o644 });
}

/** Returns the variables with which Node processes use a clock, if it exists. */
export function clockEnvironment(file: string): Record<string, string> {
  return existsSync(file) ? { NODE_OPTIONS: `--require=${file}` } : {};
}
