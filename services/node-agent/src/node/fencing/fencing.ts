import { uptime } from "node:os";
import { join } from "node:path";
import { Fencer, type FencerOptions } from "./fencer.ts";
import { VolumeFences } from "./volume-fences.ts";
import { Watchdog } from "./watchdog.ts";

export interface Fencing {
  readonly pods: Fencer;
  readonly volumes: VolumeFences;
  /** Returns the milliseconds since boot, in which all deadlines are measured. */
  readonly uptime: () => number;
}

/** Creates the fences of a node, whose watchdogs keep their files in `dir`. */
export function createFencing(dir: string, options: Omit<FencerOptions, "uptime" | "watchdog">): Fencing {
  const shared = { ...options, uptime: () => uptime() * 1000 };
  const watchdog = (file: string): Watchdog => new Watchdog(file, options.log);
  return {
    pods: new Fencer({ ...shared, watchdog: watchdog(join(dir, "fence")) }),
    volumes: new VolumeFences({ ...shared, root: join(dir, "volume-fences"), watchdog }),
    uptime: shared.uptime,
  };
}
