import { writeFileSync } from "node:fs";
import { collectProfiles } from "@trireme/telemetry";
import { Command } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { requireControl } from "../../lab/local/guards.ts";
import { readCluster } from "../../lab/local/state.ts";
import { localClusterStatus } from "../../lab/local/status.ts";
import { createProgress } from "../../shared/progress.ts";
import { type ClusterOption, count, withCluster } from "../options/cluster-option.ts";

const PROFILED = ["store", "control", "agent", "dns"];

/** `tri dev profile`. */
export function profileCommand(): Command {
  const command = new Command("profile")
    .description("write a CPU or heap profile of each thread of a process, for Chrome DevTools or speedscope")
    .argument("<process>", "a process of the local cluster, such as server1/control or agent, or a pid")
    .argument("[seconds]", "duration", count(1), 10)
    .option("--heap", "sample allocations that stay live, instead of CPU time");
  return withCluster(command).action(
    async (name: string, seconds: number, options: ClusterOption & { heap?: boolean }) => {
      requireControl(options.cluster);
      const pid = /^[1-9]\d*$/.test(name) ? Number(name) : pidOf(options.cluster, name);
      const kind = options.heap === true ? "heap" : "cpu";
      const profiles = await createProgress().step(`profile of ${name}`, () => collectProfiles(pid, { kind, seconds }));
      for (const [file, content] of profiles) {
        writeFileSync(`${pid}-${file}`, content);
        process.stdout.write(`${pid}-${file}\n`);
      }
    },
  );
}

/** Resolves `HOST/PROCESS`. Without a host, selects the first one that runs the process. */
function pidOf(cluster: string, name: string): number {
  const { servers, nodes } = localClusterStatus(readCluster(cluster), { leaders: new Set(), elections: {} });
  const running = [...servers, ...nodes].flatMap((host) =>
    Object.entries(host.pids).flatMap(([process, pid]) =>
      pid !== null && PROFILED.includes(process) ? [{ process, path: `${host.name}/${process}`, pid }] : [],
    ),
  );
  const found = running.find(({ process, path }) => name === path || name === process);
  if (found !== undefined) return found.pid;
  const fix = `choose one of: ${running.map(({ path }) => path).join(", ")}`;
  throw cliError("not-found", `process "${name}" is not running`, { place: `cluster ${cluster}`, fix });
}
