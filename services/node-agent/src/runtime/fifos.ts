import { constants, openSync } from "node:fs";
import { Socket } from "node:net";
import { runTool } from "@trireme/machine";

export const STREAM_NAMES = ["stdin", "stdout", "stderr"] as const;
export type StreamName = (typeof STREAM_NAMES)[number];

/** Creates and opens the FIFOs that containerd's shim connects to the streams of a process. The caller closes them. */
export async function createFifos(
  paths: ReadonlyMap<StreamName, string>,
  onError: (error: Error) => void,
): Promise<Map<StreamName, Socket>> {
  await runTool("mkfifo", ["-m", "600", ...paths.values()]);
  return new Map([...paths].map(([name, path]) => [name, openFifo(name, path).on("error", onError)]));
}

export function openFifo(name: StreamName, path: string): Socket {
  const writable = name === "stdin";
  const fd = openSync(path, constants.O_NONBLOCK | (writable ? constants.O_RDWR : constants.O_RDONLY));
  return new Socket({ fd, readable: !writable, writable });
}
