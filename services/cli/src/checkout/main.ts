// The script `tri` starts this if a source may have changed: it builds what is stale, then runs the command line.
import { pathToFileURL } from "node:url";
import { repoRoot } from "../shared/host/programs.ts";
import { NEEDED, TARGETS, isStale } from "./targets.ts";

// The build reports its steps before the command line has parsed this option.
if (/ --progress[ =]json\b/.test(process.argv.join(" ").split(" -- ")[0]!)) process.env.TRIREME_PROGRESS = "json";
if (NEEDED.some(isStale)) (await import("./checkout.ts")).ensureBuilt(...NEEDED);
process.argv[1] = `${repoRoot()}/${TARGETS.bundles.output}`;
await import(pathToFileURL(process.argv[1]).href);
