import { issue } from "@trireme/pki";
import {
  PutRequest,
  RangeRequest,
  type RangeResponse,
  TxnRequest,
  WatchRequest,
} from "@trireme/proto/etcdserverpb/rpc";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import { peerClient } from "../peers/link.ts";
import { StoreHarness, call } from "../../testing/app-harness.ts";

const recordOf = (name: string) => Buffer.from(`/registry/core/configmaps/kube-system/trireme-host-${name}`);

/** Starts the only member `one`. The server `two` has joined, but has no member. */
async function start() {
  const harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  onTestFinished(() => harness.close());
  const config = await harness.config("one", "127.1.9.1");
  await harness.start(config);
  const clientsOf = async (name: string) =>
    harness.clients(
      config,
      await issue({ ca: harness.ca, cn: `apiserver:${name}`, o: "trireme:apiservers", client: true }),
    );
  const { kv } = await clientsOf("one");
  for (const name of ["one", "two"])
    await call((done) => kv.put(PutRequest.fromPartial({ key: recordOf(name) }), done));
  const success = [{ request: { $case: "requestDeleteRange" as const, value: { key: recordOf("two") } } }];
  const removeTwo = () => call((done) => kv.txn(TxnRequest.fromPartial({ success }), done));
  const read = async (name: string) => {
    const clients = await clientsOf(name);
    return call<RangeResponse>((done) => clients.kv.range(RangeRequest.fromPartial({ key: recordOf("one") }), done));
  };
  return { harness, config, clientsOf, removeTwo, read };
}

it("rejects the client certificate of a removed server, and ends its watch", async () => {
  const { clientsOf, removeTwo, read } = await start();
  await read("two");
  const watch = (await clientsOf("two")).watch.watch();
  const ended = new Promise((resolve) => watch.on("error", resolve));
  watch.write(WatchRequest.fromPartial({ requestUnion: { $case: "createRequest", value: { key: Buffer.from("a") } } }));
  await new Promise((resolve) => watch.once("data", resolve));
  await removeTwo();
  await expect(read("two")).rejects.toThrow(/UNAVAILABLE|CANCELLED/);
  await ended;
  await read("one");
});

it("rejects the peer certificate of a removed server, also with a new member ID", async () => {
  const { harness, config, removeTwo, read } = await start();
  const { clusterId } = (await read("one")).header!;
  const { ca, cert, key } = harness.files(
    await issue({ ca: harness.ca, cn: "two", sans: ["127.1.9.2"], client: true }),
  );
  const peer = peerClient(`${config.address}:${config.peerPort}`, "", { ca, cert, key });
  onTestFinished(() => peer.close());
  const connect = (memberId: bigint) =>
    new Promise((resolve) => {
      const stream = peer.connect().on("error", ({ message }) => resolve(message));
      stream.on("data", () => resolve("accepted"));
      stream.write({ hello: { clusterId, memberId, name: "two", peerUrls: ["https://127.1.9.2:2380"] }, messages: [] });
    });
  expect(await connect(2n)).toBe("accepted");
  await removeTwo();
  expect(await connect(3n)).toContain("peer two is not a server of this cluster");
});
