import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { openSession, relay } from "./session.ts";

it("sends both outputs before the exit code, even if they end after the exit", async () => {
  const pipes = new Map((["stdout", "stderr"] as const).map((name) => [name, new PassThrough()]));
  const streams = { stdin: false, stdout: true, stderr: true, tty: false };
  const exitCode = Promise.resolve(7);
  const { socket } = openSession(silentLogger, async (peer) => {
    await relay(silentLogger, peer, streams, { child: {} as never, exitCode, pipes });
    return exitCode;
  });
  for (const [name, pipe] of pipes) setImmediate(() => pipe.end(name));
  expect(await text(socket!)).toMatch(/stdout.*stderr.*"ExitCode","message":"7"/s);
});
