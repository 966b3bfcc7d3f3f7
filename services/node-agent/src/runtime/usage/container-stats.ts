import { readFileSync, readlinkSync } from "node:fs";
import { basename } from "node:path";
import { ignoringSync } from "@trireme/base";
import { type CgroupRoots, type Controller, workingSet } from "./cgroup-files.ts";

/** Total reads and writes of one block device. */
export interface DeviceIo {
  readonly device: string;
  reads: number;
  writes: number;
  readBytes: number;
  writeBytes: number;
}

/** A container's resource usage. Statistics that the kernel does not track are omitted. */
export interface ContainerStats {
  readonly cpuSeconds: number;
  /** CFS throttling: all periods, throttled periods, and throttled time. */
  readonly throttling?: { readonly periods: number; readonly throttled: number; readonly seconds: number };
  readonly memory: Readonly<Record<"usage" | "workingSet" | "rss" | "cache" | "swap", number>>;
  readonly oomKills?: number;
  readonly io: readonly DeviceIo[];
}

type Read = (controller: Controller, file: string) => string | undefined;

/** Reads the usage of a cgroup; undefined if it does not exist. Synchronous for the same reason as `readCounters`. */
export function readContainerStats(roots: CgroupRoots, group: string): ContainerStats | undefined {
  const read: Read = (controller, file) => {
    const root = roots.of(controller);
    if (root === undefined) return undefined;
    // The container may have exited after it was listed, and the kernel may lack the file.
    return ignoringSync(["ENOENT", "ENODEV", "EOPNOTSUPP"], () => readFileSync(`${root}${group}/${file}`, "utf8"));
  };
  return roots.version === 1 ? readV1(read) : readV2(read);
}

function readV1(read: Read): ContainerStats | undefined {
  const cpu = read("cpuacct", "cpuacct.usage");
  const usageText = read("memory", "memory.usage_in_bytes");
  const stat = read("memory", "memory.stat");
  if (cpu === undefined || usageText === undefined || stat === undefined) return undefined;
  const usage = Number(usageText);
  const counters = fieldsOf(stat);
  const oom = fieldsOf(read("memory", "memory.oom_control") ?? "").get("oom_kill");
  const io = new Map<string, DeviceIo>();
  addV1(io, read("blkio", "blkio.throttle.io_serviced_recursive"), "reads", "writes");
  addV1(io, read("blkio", "blkio.throttle.io_service_bytes_recursive"), "readBytes", "writeBytes");
  return {
    cpuSeconds: Number(cpu) / 1e9,
    ...throttlingOf(fieldsOf(read("cpu", "cpu.stat") ?? ""), "throttled_time", 1e9),
    memory: {
      usage,
      workingSet: workingSet(usage, stat, 1),
      rss: counters.get("total_rss") ?? 0,
      cache: counters.get("total_cache") ?? 0,
      swap: counters.get("total_swap") ?? 0,
    },
    ...(oom === undefined ? {} : { oomKills: oom }),
    io: [...io.values()],
  };
}

function readV2(read: Read): ContainerStats | undefined {
  const cpuText = read("cpu", "cpu.stat");
  const usageText = read("memory", "memory.current");
  const stat = read("memory", "memory.stat");
  if (cpuText === undefined || usageText === undefined || stat === undefined) return undefined;
  const usage = Number(usageText);
  const cpu = fieldsOf(cpuText);
  const counters = fieldsOf(stat);
  const oom = fieldsOf(read("memory", "memory.events") ?? "").get("oom_kill");
  return {
    cpuSeconds: (cpu.get("usage_usec") ?? 0) / 1e6,
    ...throttlingOf(cpu, "throttled_usec", 1e6),
    memory: {
      usage,
      workingSet: workingSet(usage, stat, 2),
      rss: counters.get("anon") ?? 0,
      cache: counters.get("file") ?? 0,
      swap: Number(read("memory", "memory.swap.current") ?? 0),
    },
    ...(oom === undefined ? {} : { oomKills: oom }),
    io: ioOfV2(read("blkio", "io.stat") ?? ""),
  };
}

/** Parses `name value` lines. */
function fieldsOf(text: string): Map<string, number> {
  const out = new Map<string, number>();
  for (const line of text.split("\n")) {
    const space = line.indexOf(" ");
    if (space > 0) out.set(line.slice(0, space), Number(line.slice(space + 1)));
  }
  return out;
}

/** Returns CFS throttling statistics. Omitted for containers without a CPU limit, as in cAdvisor. */
function throttlingOf(
  fields: ReadonlyMap<string, number>,
  time: string,
  perSecond: number,
): Pick<ContainerStats, "throttling"> {
  const periods = fields.get("nr_periods") ?? 0;
  if (periods === 0) return {};
  const throttled = fields.get("nr_throttled") ?? 0;
  return { throttling: { periods, throttled, seconds: (fields.get(time) ?? 0) / perSecond } };
}

type IoField = "reads" | "writes" | "readBytes" | "writeBytes";

/** Parses lines such as `254:0 Read 12`. */
function addV1(io: Map<string, DeviceIo>, text: string | undefined, read: IoField, write: IoField): void {
  for (const line of (text ?? "").split("\n")) {
    const [number = "", what = "", value = ""] = line.split(" ");
    const field = what === "Read" ? read : what === "Write" ? write : undefined;
    if (field === undefined) continue;
    const known = io.get(number) ?? { device: deviceOf(number), reads: 0, writes: 0, readBytes: 0, writeBytes: 0 };
    known[field] += Number(value);
    io.set(number, known);
  }
}

/** Parses lines such as `254:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0`. */
function ioOfV2(text: string): DeviceIo[] {
  return text
    .split("\n")
    .filter((line) => line.includes("="))
    .map((line) => {
      const [number = "", ...pairs] = line.split(" ");
      const of = new Map(pairs.map((pair) => pair.split("=") as [string, string]));
      const value = (name: string): number => Number(of.get(name) ?? 0);
      return {
        device: deviceOf(number),
        reads: value("rios"),
        writes: value("wios"),
        readBytes: value("rbytes"),
        writeBytes: value("wbytes"),
      };
    });
}

/** Resolves a device number such as `254:0` to a path such as `/dev/vda`. Falls back to the number. */
function deviceOf(number: string): string {
  try {
    return `/dev/${basename(readlinkSync(`/sys/dev/block/${number}`))}`;
  } catch {
    // The device was removed. The cgroup still has its counters.
    return number;
  }
}
