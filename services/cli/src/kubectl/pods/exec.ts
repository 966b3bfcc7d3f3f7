import type { Status } from "@trireme/api";
import { errorFromStatus } from "@trireme/client";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Channels, connectionLost, openChannels, write } from "./channels.ts";
import type { ContainerRef } from "./containers.ts";

const CHANNEL = { stdout: 1, stderr: 2, status: 3, resize: 4 } as const;

export interface Streams {
  readonly stdin?: AsyncIterable<Uint8Array> | undefined;
  readonly stdout: (data: Buffer) => Promise<void> | void;
  readonly stderr: (data: Buffer) => Promise<void> | void;
  /** Whether the command gets a terminal, which is connected to that of this process. */
  readonly tty?: boolean;
}

export interface Interaction {
  readonly stdin: boolean;
  readonly tty: boolean;
}

/** Returns the standard streams of this process. */
export function standardStreams({ stdin, tty }: Interaction): Streams {
  return {
    stdin: stdin ? process.stdin : undefined,
    stdout: (data) => write(process.stdout, data),
    stderr: (data) => write(process.stderr, data),
    tty,
  };
}

/** Runs a command in a container, or without one attaches to its main process. Returns the exit code. */
export async function exec(
  client: Access["client"],
  ref: ContainerRef,
  command: readonly string[],
  streams: Streams,
): Promise<number> {
  return relay(await connect(client, ref, command, streams), streams);
}

function connect(
  client: Access["client"],
  { pod, container }: ContainerRef,
  command: readonly string[],
  { stdin, tty = false }: Streams,
): Promise<Channels> {
  const query = new URLSearchParams({
    container,
    stdin: `${stdin !== undefined}`,
    stdout: "true",
    stderr: `${!tty}`,
    tty: `${tty}`,
  });
  for (const word of command) query.append("command", word);
  return openChannels(client, pod, command.length === 0 ? "attach" : "exec", query);
}

/** Copies data in both directions until the command exits. Returns its exit code. */
async function relay(channels: Channels, { stdin, stdout, stderr, tty }: Streams): Promise<number> {
  const isRaw = tty === true && stdin !== undefined;
  const resize = (): void => {
    const { columns: Width, rows: Height } = process.stdout;
    void channels.send(CHANNEL.resize, Buffer.from(JSON.stringify({ Width, Height })));
  };
  try {
    if (isRaw) process.stdin.setRawMode(true);
    if (tty) {
      process.stdout.on("resize", resize);
      resize();
    }
    if (stdin !== undefined) channels.sendInput(stdin);
    for await (const { channel, data } of channels.read()) {
      if (channel === CHANNEL.status) return exitCodeOf(JSON.parse(data.toString()) as Status);
      await (channel === CHANNEL.stderr ? stderr : stdout)(data);
    }
    throw connectionLost();
  } finally {
    if (isRaw) process.stdin.setRawMode(false);
    process.stdout.off("resize", resize);
    channels.close();
  }
}

function exitCodeOf(status: Status): number {
  if (status.status === "Success") return 0;
  const code = status.details?.causes?.find(({ reason }) => reason === "ExitCode")?.message;
  if (code !== undefined) return Number(code);
  const [, reason] = /\bexec: (".*?)(?:: unknown)?$/.exec(status.message ?? "") ?? [];
  throw reason === undefined ? errorFromStatus(status, 500) : cliError("exec-failed", `failed to start ${reason}`);
}
