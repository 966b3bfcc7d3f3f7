import { registerHooks } from "node:module";

const USES_DISK = /\/(services\/node-agent\/src\/|libs\/system\/src\/|libs\/machine\/src\/mounts\/unmount\.ts)/;
const PROJECT_COMMANDS = /\/services\/cli\/src\/projects\//;

/** The modules through which the agent and `tri` reach their machine: the importers, the specifier, and the model. */
const REPLACEMENTS: readonly (readonly [RegExp, string, string])[] = [
  [USES_DISK, "node:fs", "./machine/fs.ts"],
  [USES_DISK, "node:fs/promises", "./machine/fs-promises.ts"],
  [/\/libs\/base\/src\/index\.ts/, "./assert.ts", "./machine/assert.ts"],
  [/\/libs\/system\/src\//, "./programs.ts", "./machine/programs.ts"],
  [/\/node-agent\/src\/storage\/backups\//, "./copier.ts", "./machine/copier.ts"],
  [/\/node-agent\/src\/node\/fencing\//, "./watchdog.ts", "./machine/watchdog.ts"],
  [/\/node-agent\/src\/node\/fencing\//, "node:os", "./machine/watchdog.ts"],
  [PROJECT_COMMANDS, "../../shared/interrupt.ts", "./docker/terminal.ts"],
  [PROJECT_COMMANDS, "../../kubectl/objects/output.ts", "./docker/terminal.ts"],
  [PROJECT_COMMANDS, "../../kubectl/pods/exec.ts", "./docker/terminal.ts"],
  [PROJECT_COMMANDS, "../move/warm-up.ts", "./docker/terminal.ts"],
];

/** Replaces these modules in all later imports. A function without a model fails the import, so none runs for real. */
export function simulateModules(): void {
  registerHooks({
    resolve(specifier, context, nextResolve) {
      const found = REPLACEMENTS.find(([from, name]) => name === specifier && from.test(context.parentURL ?? ""));
      return nextResolve(found ? new URL(found[2], import.meta.url).href : specifier, context);
    },
  });
}
