// cli.mjs: runs cli-COMMAND.js if the command has such a script, and otherwise the bundle with all commands.
import { existsSync } from "node:fs";
import { runScript } from "./code-cache.ts";

const [command = "", ...args] = process.argv.slice(2);
const script = `${import.meta.dirname}/cli-${command}.js`;

/** A command that fails or prints its help has run too little of its code. */
function afterSuccess(write: () => void): void {
  if (!args.includes("--help") && !args.includes("-h")) process.once("exit", (code) => code === 0 && write());
}

if (/^[a-z]+$/.test(command) && existsSync(script)) {
  await runScript(script, import.meta, [
    // The first run is not typical: it creates the project that later runs compare. The second adds its functions.
    { name: "second", schedule: (write, isCached) => isCached && afterSuccess(write) },
    { name: "exit", schedule: afterSuccess },
  ]);
} else await import(new URL("cli-main.mjs", import.meta.url).href);
