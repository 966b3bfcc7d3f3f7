#!/usr/bin/env -S node --
// Runs the command line of the npm package. Without `--`, Node reads our option --env-file too.
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(`tri needs Node 26 or newer, and this is ${process.version}\n`);
  process.exit(1);
}
process.env.TRIREME_ROOT = import.meta.dirname;
await import(new URL(".build/cli.mjs", import.meta.url).href);
