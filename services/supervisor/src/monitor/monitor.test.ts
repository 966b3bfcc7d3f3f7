import { type MonitorMessage, PINGS, parseMonitorMessage } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type ProcessHistory, failingProcesses, recordSamples } from "./processes.ts";
import { Responder } from "./responder.ts";

/** Each character is a sample, 5 s apart: a new letter is a new process, and a capital has exited. */
it.each([
  ["aaaa", [], []],
  ["aabbcc", [], []],
  ["aaA", ["store"], []],
  ["aBcD", [], ["store"]],
  ["abcdddd", [], ["store"]],
  ["abcddddddd", [], []],
])("judges the samples %s", (samples, down, restarting) => {
  let histories: ProcessHistory[] = [];
  for (const [i, letter] of samples.split("").entries()) {
    const sample = { name: "store", instance: letter.toLowerCase(), isAlive: letter >= "a" };
    histories = recordSamples(histories, [sample], 5000 * i);
  }
  expect(failingProcesses(histories)).toEqual({ down, restarting });
});

function responder() {
  const sent: MonitorMessage[] = [];
  const one: Responder = new Responder({
    isAnnounced: () => false,
    status: () => ({ down: [], restarting: [], hasPods: true }),
    isServer: (address) => address === "server",
    isMachine: (address) => address.startsWith("192.") || address === "server",
    probe: async (address) => (address === "192.0.2.3" ? undefined : address !== "192.0.2.2"),
    isInPodNetwork: (address) => address.startsWith("10."),
    send(message, address) {
      sent.push(parseMonitorMessage(JSON.stringify(message))!);
      // This peer responds, as the responder itself.
      if (address === "10.0.0.1") one.receive(message, address, 1);
    },
    now: () => 7,
  });
  const query = (id: string, peers: string[], previous?: string, from = "server"): MonitorMessage[] => {
    one.receive({ type: "query", id, peers, previous }, from, 1);
    return sent.splice(0);
  };
  return { one, query, sent };
}

it("counts the pongs of each peer, and pings once for a repeated query", () => {
  const { query } = responder();
  query("a", ["10.0.0.1", "10.0.0.2"]);
  expect(query("a", ["10.0.0.1", "10.0.0.2"])).toHaveLength(1);
  expect(query("b", [], "a")).toMatchObject([{ id: "b", time: 7, pongs: [PINGS.count, 0] }]);
});

it("responds only to servers, and pings only the pod network", () => {
  expect(responder().query("a", ["10.0.0.1"], undefined, "stranger")).toEqual([]);
  expect(responder().query("a", ["192.0.2.1"])).toMatchObject([{ type: "response" }]);
});

it.each([
  "null",
  '{"type":"query","id":"a","peers":["example.com"]}',
  '{"type":"response","id":"a","time":1,"status":{"down":["`reboot`"],"restarting":[],"hasPods":true}}',
])("rejects %s", (text) => {
  expect(parseMonitorMessage(text)).toBeUndefined();
});

it("probes a machine only for another machine, and reports no probe that has failed locally", async () => {
  const { one, sent } = responder();
  const requests = [
    ["dead", "192.0.2.1", "server"],
    ["alive", "192.0.2.2", "server"],
    ["failed", "192.0.2.3", "server"],
    ["of-pod", "192.0.2.1", "10.0.0.1"],
    ["to-stranger", "198.51.100.1", "server"],
  ] as const;
  for (const [id, address, from] of requests) one.receive({ type: "probe", id, address }, from, 1);
  await new Promise((resolve) => setImmediate(resolve));
  expect(sent).toEqual([
    { type: "probed", id: "dead", isSilent: true },
    { type: "probed", id: "alive", isSilent: false },
  ]);
});

it("bounds the probes of each machine by itself", async () => {
  const { one, sent } = responder();
  for (let i = 0; i < 1000; i++) one.receive({ type: "probe", id: "flood", address: "192.0.2.1" }, "192.0.2.9", 1);
  one.receive({ type: "probe", id: "last", address: "192.0.2.1" }, "server", 1);
  await new Promise((resolve) => setImmediate(resolve));
  expect([sent.length, sent.at(-1)?.id]).toEqual([129, "last"]);
});
