import { spawn } from "node:child_process";
import { once } from "node:events";
import { onTestFinished } from "vitest";

const SCRIPT = `
import mmap, os, sys
page = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 1)
while byte := os.read(0, 1):
    page[:1] = byte
    os.write(1, byte)`;

/** Starts a process that writes the first byte of a file through a shared mapping. */
export function mapFile(path: string): { pid: number; write(byte: string): Promise<unknown>; end(): Promise<unknown> } {
  const child = spawn("/usr/bin/python3", ["-c", SCRIPT, path]);
  const closed = once(child, "close");
  const end = async (): Promise<void> => {
    child.stdin.end();
    await closed;
  };
  const write = (byte: string): Promise<unknown> => {
    child.stdin.write(byte);
    return once(child.stdout, "data");
  };
  onTestFinished(end);
  return { pid: child.pid!, write, end };
}
