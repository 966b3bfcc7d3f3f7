/** The sockets on which the programs of this network namespace listen. */
import { closeSync, openSync, readSync } from "node:fs";
import { ignoringSync } from "@trireme/base";
import { ANY_ADDRESS, type Listener } from "@trireme/contracts";
import { commandOf } from "./processes/process-id.ts";
import { runTool } from "./tool.ts";

/** The start of Linux's default range for the sockets of clients. */
const FIRST_EPHEMERAL_PORT = 32_768;

/** Returns the sockets that accept IPv4 clients, except those of this process and of the port relay. Only root sees programs. */
export async function readListeners(): Promise<Listener[]> {
  return parseListeners(await runTool("ss", ["-Hlntup"]), (pid) => pid === process.pid || isRelay(pid));
}

function isRelay(pid: number): boolean {
  return commandOf(pid).some((arg) => /\/relay\/(?:current\/haproxy\.cfg|udp\.json)/.test(arg));
}

/** Parses the output of `ss -Hlntup`, which shows a dual-stack socket as `*` and an IPv6-only one as `[::]`. Pure. */
export function parseListeners(text: string, isOwn: (pid: number) => boolean): Listener[] {
  const found = text.split("\n").flatMap((line): Listener[] => {
    const [protocol = "", , , , local = ""] = line.split(/\s+/);
    const [, host, number] = /^(?:\[::ffff:)?(\*|[\d.]+)\]?(?:%\S+)?:(\d+)$/.exec(local) ?? [];
    const [, program = "", pid] = /users:\(\("(.*?)",pid=(\d+)/.exec(line) ?? [];
    if (host === undefined || isOwn(Number(pid))) return [];
    const port = Number(number);
    // The UDP socket of a client looks like that of a server.
    if (protocol === "udp" && port >= FIRST_EPHEMERAL_PORT && pid !== undefined && !program.startsWith("docker")) {
      return [];
    }
    return [{ protocol, address: host === "*" ? ANY_ADDRESS : host, port, program }];
  });
  const distinct = new Map(found.map((one) => [`${String(one.port).padStart(5)} ${one.protocol} ${one.address}`, one]));
  return [...distinct].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one);
}

/** The tables list listening TCP sockets first, so their start suffices even on a machine with many connections. */
const TABLE_BYTES = 64 * 1024;

/** Returns the numbers of TCP and UDP sockets, such as `TCP6: inuse 2`. Much cheaper than reading their tables. */
export function socketCounts(): string[] {
  const text = readStart("/proc/net/sockstat") + readStart("/proc/net/sockstat6");
  return text.match(/^(?:TCP|UDP)6?: inuse \d+/gm) ?? [];
}

/** Returns a text that changes with the listening sockets. Much cheaper than {@link readListeners}. */
export function listenersFingerprint(): string {
  const counts = socketCounts();
  const sockets = ["tcp", "tcp6", "udp", "udp6"].flatMap((table) => {
    // Even for an empty table, the kernel searches all its buckets.
    if (counts.includes(`${table.toUpperCase()}: inuse 0`)) return "";
    const pattern = table.startsWith("tcp") ? / \w+:\w{4}(?= 0+:0000 0A )/g : /\w+:[0-7]\w{3}(?= 0+:0000 07 )/g;
    return readStart(`/proc/net/${table}`).match(pattern)?.toSorted().join() ?? "";
  });
  return sockets.join(";");
}

function readStart(path: string): string {
  // A kernel without IPv6 lacks half of the files.
  const file = ignoringSync("ENOENT", () => openSync(path, "r"));
  if (file === undefined) return "";
  try {
    const buffer = Buffer.allocUnsafe(TABLE_BYTES);
    let length = 0;
    for (let read = 1; read > 0 && length < TABLE_BYTES; length += read) {
      read = readSync(file, buffer, length, TABLE_BYTES - length, null);
    }
    return buffer.toString("latin1", 0, length);
  } finally {
    closeSync(file);
  }
}
