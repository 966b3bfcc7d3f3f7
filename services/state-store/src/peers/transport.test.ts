import { EventEmitter } from "node:events";
import type { Server } from "@grpc/grpc-js";
import { MvccStore } from "@trireme/mvcc";
import type { ConnectResponse } from "@trireme/proto/trireme/raft/v1/raft";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { Cluster } from "./cluster.ts";
import { toWire } from "./codec.ts";
import { PeerTransport } from "./transport.ts";

it("takes no evidence about a member from the messages of another, which could force its replacement", () => {
  const remotes = [2n, 3n].map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] }));
  const cluster = new Cluster({ id: 9n, self: 1n, name: "m1", peerUrls: [], store: new MvccStore(), remotes });
  const metrics = { receivedBytes: { series: () => undefined } };
  const options = { cluster, metrics, log: silentLogger } as unknown as ConstructorParameters<typeof PeerTransport>[0];
  let service: { connect(stream: object): void };
  const addService = (_: unknown, added: typeof service) => (service = added);
  new PeerTransport(options).serve({ addService } as unknown as Server);

  /** Connects as `memberId`, sends a heartbeat of term 7 in the name of each of `senders`, and returns the response. */
  function connect(memberId: bigint, senders: bigint[]): ConnectResponse | undefined {
    let response: ConnectResponse | undefined;
    const name = `m${memberId}`;
    const stream = Object.assign(new EventEmitter(), {
      getAuthContext: () => ({ sslPeerCertificate: { subject: { CN: name } } }),
      write: (written: ConnectResponse) => (response = written),
    });
    service.connect(stream);
    const messages = senders.map((from) => toWire({ type: "heartbeat", from, to: 1n, term: 7, commit: 0, readSeq: 0 }));
    stream.emit("data", { hello: { clusterId: 9n, memberId, name, peerUrls: [] }, messages });
    return response;
  }

  connect(2n, [2n, 3n]);
  expect([connect(2n, [])?.durableTerm, connect(3n, [])?.durableTerm]).toEqual([7n, 0n]);
});
