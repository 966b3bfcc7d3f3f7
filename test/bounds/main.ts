// ./tri test bounds: limits for the memory, disk usage and latency of the store, measured with three processes on
// loopback. Without options it runs the short version for CI.
import { parseArgs } from "node:util";
import { memoryTmpdir } from "@trireme/fixtures";
import { boundBusy } from "./busy.ts";
import { boundPerf } from "./etcdctl-perf.ts";
import { boundList } from "./list.ts";
import { MB, allKept } from "./report.ts";
import { boundWrites } from "./writes.ts";

const { values } = parseArgs({
  options: {
    /** Runs everything: 1 GB of writes over 10 MB of data, more lists, busy loops, `etcdctl check perf`. */
    full: { type: "boolean", default: false },
    /** Comma-separated list of parts to run: writes, list, busy, perf. */
    only: { type: "string" },
    /** Overrides the amount of written data. */
    megabytes: { type: "string" },
    /** Value size. The default approximates an object with conditions and managed fields. */
    "value-bytes": { type: "string", default: "4000" },
    /** Duration of the busy loops. */
    minutes: { type: "string", default: "15" },
    /** Runs the stores at the same priority as the busy loops, as on machines where it cannot be raised. */
    unraised: { type: "boolean", default: false },
    /** Prints details of the memory usage. */
    verbose: { type: "boolean", default: false },
  },
});
const { full, verbose } = values;
// Use a memory-backed temporary directory, because downloads keep the disk busy in CI.
if (process.argv.length === 2) process.env["TMPDIR"] = memoryTmpdir();

const parts: Readonly<Record<string, () => Promise<void>>> = {
  writes: () => {
    const writtenBytes = Number(values.megabytes ?? (full ? 1000 : 20)) * MB;
    const liveBytes = (full ? 10 : 1) * MB;
    return boundWrites({ writtenBytes, liveBytes, valueBytes: Number(values["value-bytes"]), verbose });
  },
  list: () => boundList({ lists: full ? 20 : 2, byClock: full }),
  busy: () => boundBusy({ minutes: Number(values.minutes), raised: !values.unraised }),
  perf: () => boundPerf("s"),
};
const chosen = values.only?.split(",") ?? (full ? Object.keys(parts) : ["writes", "list"]);
for (const name of chosen) {
  const run = parts[name];
  if (run === undefined) throw new Error(`unknown part "${name}", must be one of: ${Object.keys(parts).join(", ")}`);
  await run();
}
process.exit(allKept() ? 0 : 1);
