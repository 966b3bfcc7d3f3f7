import { once } from "node:events";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { expect, it } from "vitest";
import type { Transport } from "./transport.ts";
import { runWatch } from "./watch.ts";

it("fails a watch whose response was closed before it is read", async () => {
  const message = Object.assign(new PassThrough(), { statusCode: 200 });
  await once(message.destroy(), "close");
  const response = { message, address: "a", opened: { aborted: () => undefined } };
  const transport = { stream: () => Promise.resolve(response) } as unknown as Transport;
  const watch = runWatch(transport, "/", {}, { bookmarks: false }, () => {});
  await expect(Promise.race([watch, setImmediate("blocked")])).rejects.toThrow("a: watch closed");
});
