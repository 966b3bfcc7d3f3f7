import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it } from "vitest";
import { encodeList } from "../encoding.ts";
import { nextTurn, paceWrites, sendPieces } from "../exchange.ts";

it.each([
  ["json", "identity"],
  ["json", "gzip"],
  ["protobuf", "identity"],
] as const)("a list takes turns between items that are short but slow to render (%s, %s)", async (encoding, coding) => {
  const items = ["slow", "slow", "x".repeat(300_000), "slow", "slow", "slow"];
  let slow = 0;
  let mostInTurn = 0;
  const render = (item: string): Buffer[] => {
    if (item === "slow") {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      mostInTurn = Math.max(mostInTurn, ++slow);
    }
    return [Buffer.from(JSON.stringify(item))];
  };
  const list = { head: { apiVersion: "v1", kind: "PodList", metadata: {} }, field: "items", items, render } as const;
  const server = createServer((_, response) => {
    paceWrites(response, () => {
      slow = 0;
    });
    void encodeList(list, encoding, () => nextTurn(response)).then((pieces) => sendPieces(response, pieces));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const body = await (await fetch(`http://127.0.0.1:${port}`, { headers: { "accept-encoding": coding } })).text();
  server.close();
  expect(body.includes(items.map((item) => `"${item}"`).join(encoding === "json" ? "," : ""))).toBe(true);
  expect(mostInTurn).toBe(1);
});
