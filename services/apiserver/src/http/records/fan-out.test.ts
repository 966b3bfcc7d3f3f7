import { setImmediate as settle } from "node:timers/promises";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { FanOut, type FanOutRequest } from "./fan-out.ts";

it("serves another user while the queries of one wait for a node", async () => {
  const called: string[] = [];
  const response = Promise.withResolvers<never>();
  const fanOut = new FanOut(({ metadata }) => {
    called.push(metadata.name);
    return response.promise;
  }, silentLogger);
  const queries = [...Array<string>(12).fill("flood"), "other"].map((flow) => {
    const request = { path: "", flow, nodes: [{ metadata: { name: flow } }], signal: new AbortController().signal };
    return fanOut.run(request as unknown as FanOutRequest, () => {});
  });
  await settle();
  expect(called).toEqual(["flood", "flood", "flood", "other"]);
  response.resolve({ problems: [] } as never);
  expect((await Promise.all(queries)).flat()).toEqual([]);
});

it("reports a node that never responds, and releases the slots of its queries", async () => {
  const fanOut = new FanOut(() => new Promise(() => undefined), silentLogger);
  const { signal } = new AbortController();
  const request = { path: "logs", flow: "user", nodes: [{ metadata: { name: "hung" } }], nodeTimeoutMs: 10, signal };
  const queries = Array.from({ length: 4 }, () => fanOut.run(request as unknown as FanOutRequest, () => {}));
  expect(await Promise.all(queries)).toEqual(queries.map(() => ['node "hung": it did not respond']));
});
