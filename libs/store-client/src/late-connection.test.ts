import { setImmediate } from "node:timers/promises";
import { RunningClock } from "@trireme/base";
import { afterEach, expect, it, vi } from "vitest";
import { createStoreClient } from "./client.ts";
import { Connection } from "./connection.ts";

afterEach(() => vi.restoreAllMocks());

it("does not send a write if the connection is established after its deadline", async () => {
  const now = vi.spyOn(RunningClock.prototype, "monotonic").mockReturnValue(0);
  const send = vi.fn<Connection["send"]>();
  vi.spyOn(Connection, "open").mockImplementation(() => {
    now.mockReturnValue(9000);
    return Promise.resolve({ send } as unknown as Connection);
  });
  const empty = Buffer.alloc(0);
  const client = createStoreClient({ endpoints: ["member"], tls: { ca: empty, cert: empty, key: empty } });
  await expect(client.put({ key: "a", value: empty })).rejects.toMatchObject({ code: "ServiceUnavailable" });
  expect(send).not.toHaveBeenCalled();
});

it("does not open a watch that was closed while it connected", async () => {
  const watch = vi.fn<Connection["watch"]>();
  vi.spyOn(Connection, "open").mockResolvedValue({ watch, retire() {} } as unknown as Connection);
  const empty = Buffer.alloc(0);
  const client = createStoreClient({ endpoints: ["member"], tls: { ca: empty, cert: empty, key: empty } });
  client.watch({ key: "a" }, { onEvents() {}, onEnd() {} }).close();
  await setImmediate();
  expect(watch).not.toHaveBeenCalled();
});
