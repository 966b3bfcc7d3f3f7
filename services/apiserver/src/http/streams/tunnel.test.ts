import { once } from "node:events";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { expect, it, vi } from "vitest";
import type { Tunnel } from "../../egress/pod-streams.ts";
import { forwardStream } from "./tunnel.ts";

it("ends a stream whose client disconnected while it was opened", async () => {
  const socket = new PassThrough();
  await once(socket.destroy(), "close");
  const call = Object.assign(new PassThrough(), { cancel: vi.fn<() => void>() });
  const forwarded = forwardStream(socket, { call } as unknown as Tunnel).then(() => "ended");
  expect(await Promise.race([forwarded, setImmediate("blocked")])).toBe("ended");
  expect(call.cancel).toHaveBeenCalled();
});
