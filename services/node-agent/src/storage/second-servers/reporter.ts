import { readFileSync, readdirSync, readlinkSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { NODES, type Node, type Pod, SECOND_SERVERS } from "@trireme/api";
import { type Clock, ignoringSync, untilNextPeriod } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { databaseVolumes, formatSecondServers } from "@trireme/contracts";
import type { Informer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import { type Process, findSecondServers, isServerProgram } from "./find.ts";

const PERIOD_MS = 10_000;
/** Bounds the reads of mount tables. Each container needs one or two. */
const MAX_ENTRIES = 2000;
/** The number of processes that are read in one turn of the event loop, in about 5 ms. */
const BATCH = 200;
/** A process may end at any time, and the kernel may hide it. */
const UNREADABLE = ["ENOENT", "ESRCH", "EINVAL", "EACCES", "EPERM"] as const;

interface SecondServerReporterOptions {
  readonly node: string;
  readonly nodes: Pick<Informer<Node>, "get">;
  readonly pods: Pick<Informer<Pod>, "list" | "hasSynced">;
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Returns the first process of each mount namespace, and of each server with its working directory. */
async function readProcesses(): Promise<Process[]> {
  const found = new Map<string, Process>();
  const pids = readdirSync("/proc")
    .map(Number)
    .filter((pid) => pid > 0);
  for (const [index, pid] of pids.entries()) {
    if (found.size === MAX_ENTRIES) break;
    if (index % BATCH === 0) await setImmediate();
    ignoringSync(UNREADABLE, () => {
      const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, "utf8");
      const comm = read("comm").trimEnd();
      const server = isServerProgram(comm) ? { comm, cwd: readlinkSync(`/proc/${pid}/cwd`) } : undefined;
      const key = JSON.stringify([readlinkSync(`/proc/${pid}/ns/mnt`), server]);
      if (!found.has(key)) found.set(key, { pid, server, cgroup: read("cgroup"), mountinfo: read("mountinfo") });
    });
  }
  return [...found.values()];
}

/** Reports, in an annotation of the Node, the second servers on the folders of its databases. */
export class SecondServerReporter {
  private readonly options: SecondServerReporterOptions;
  private cancel: (() => void) | undefined;

  constructor(options: SecondServerReporterOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    this.cancel = clock.after(untilNextPeriod(clock, PERIOD_MS), () => {
      void this.report()
        .catch((err: unknown) => log.warn("failed to report second database servers", { err }))
        .then(() => this.cancel && this.start());
    });
  }

  stop(): void {
    this.cancel?.();
    this.cancel = undefined;
  }

  private async report(): Promise<void> {
    const { client, node, nodes, pods } = this.options;
    const own = nodes.get("", node);
    if (own === undefined || !pods.hasSynced) return;
    const databases = pods.list().filter(({ spec }) => databaseVolumes(spec).length > 0);
    const found =
      databases.length === 0
        ? []
        : findSecondServers(databases, await readProcesses(), readFileSync("/proc/self/mountinfo", "utf8"));
    const text = formatSecondServers(found);
    if (text === (own.metadata.annotations?.[SECOND_SERVERS] ?? "")) return;
    const body = { metadata: { annotations: { [SECOND_SERVERS]: text || null } } };
    await client.resource(NODES).patch(node, { type: "merge", body });
  }
}
