import { afterEach, expect, it, vi } from "vitest";
import { createStoreClient } from "./client.ts";
import { Connection } from "./connection.ts";

afterEach(() => vi.restoreAllMocks());

it("does not send a write if the connection is established after its deadline", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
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
