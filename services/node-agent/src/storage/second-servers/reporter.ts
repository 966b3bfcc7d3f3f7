import { closeSync, openSync, readFileSync, readSync, readdirSync, readlinkSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { NODES, type Node, type Pod, SECOND_SERVERS } from "@trireme/api";
import { type Clock, ignoringSync, untilNextPeriod } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { databaseVolumes, formatSecondServers } from "@trireme/contracts";
import type { Informer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import { type Process, findSecondServers, isServerProgram, podOf } from "./find.ts";

const PERIOD_MS = 10_000;
/** The bytes that are kept for each pod, which chooses its mounts, and the names and folders of its processes. */
const POD_BYTES = 64 * 1024;
/** The same for all other processes together. Each container needs one or two tables of about 5 KiB. */
const MACHINE_BYTES = 8 * 1024 ** 2;
/** The number of processes that are read in one turn of the event loop, in about 5 ms. */
const BATCH = 200;
/** A process may end at any time, and the kernel may hide it, or refuse the path of its working directory. */
const UNREADABLE = ["ENOENT", "ESRCH", "EINVAL", "EACCES", "EPERM", "ENAMETOOLONG"] as const;

interface SecondServerReporterOptions {
  readonly node: string;
  readonly nodes: Pick<Informer<Node>, "get">;
  readonly pods: Pick<Informer<Pod>, "list" | "hasSynced">;
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Returns as much of a file as fits into `buffer`. */
function readStart(path: string, buffer: Buffer): Buffer {
  const fd = openSync(path, "r");
  try {
    for (let length = 0; ;) {
      const count = readSync(fd, buffer, length, buffer.length - length, null);
      if (count === 0) return buffer.subarray(0, length);
      length += count;
    }
  } finally {
    closeSync(fd);
  }
}

/** Returns the first process of each mount namespace, and of each server with its working directory. */
export async function readProcesses(proc = "/proc"): Promise<Process[]> {
  const found = new Map<string, Process>();
  const bytesLeft = new Map<string | undefined, number>([[undefined, MACHINE_BYTES]]);
  const buffer = Buffer.allocUnsafe(MACHINE_BYTES);
  const pids = readdirSync(proc)
    .map(Number)
    .filter((pid) => pid > 0);
  for (const [index, pid] of pids.entries()) {
    if (index % BATCH === 0) await setImmediate();
    ignoringSync(UNREADABLE, () => {
      const read = (name: string): string => readFileSync(`${proc}/${pid}/${name}`, "utf8");
      const comm = read("comm").trimEnd();
      const server = isServerProgram(comm) ? { comm, cwd: readlinkSync(`${proc}/${pid}/cwd`) } : undefined;
      const key = JSON.stringify([readlinkSync(`${proc}/${pid}/ns/mnt`), server]);
      if (found.has(key)) return;
      const cgroup = read("cgroup");
      const pod = podOf({ cgroup });
      const left = bytesLeft.get(pod) ?? POD_BYTES;
      if (left <= 0) return;
      const table = readStart(`${proc}/${pid}/mountinfo`, buffer.subarray(0, left));
      // After a chroot, the table is empty, and the key may still have a long path.
      bytesLeft.set(pod, left - table.length - key.length);
      found.set(key, { pid, server, cgroup, mountinfo: table.toString() });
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
