import { PassThrough } from "node:stream";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import { expect, it, vi } from "vitest";
import { type CallSettings, Transport } from "./transport.ts";

type Call = ClientDuplexStream<unknown, unknown>;

it.each<[string, (transport: Transport, settings: CallSettings, open: () => Call) => Promise<unknown>]>([
  ["stream", (transport, settings, open) => transport.stream("watch", settings, open).next()],
  ["duplex", (transport, settings, open) => transport.duplex("exec", settings, open, () => Promise.resolve())],
])("does not start a %s call that was cancelled while it connected", async (_, run) => {
  const transport = new Transport({ servers: ["127.0.0.1:1"], ca: "", token: "t" });
  const cancelling = new AbortController();
  vi.spyOn(transport, "connect").mockImplementation(() => {
    cancelling.abort();
    return Promise.resolve("127.0.0.1:1");
  });
  const open = vi.fn<() => Call>(() => Object.assign(new PassThrough().end(), { cancel() {} }) as unknown as Call);
  await expect(run(transport, { signal: cancelling.signal }, open)).rejects.toMatchObject({ code: "Cancelled" });
  expect(open).not.toHaveBeenCalled();
  transport.close();
});
