import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from "@grpc/grpc-js";
import { ManualClock } from "@trireme/base";
import { createCa, issue } from "@trireme/pki";
import { type AskRequest, AskResponse, PeerServiceService } from "@trireme/proto/trireme/raft/v1/raft";
import { silentLogger as log } from "@trireme/telemetry";
import { memoryTmpdir } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import type { StoreConfig } from "../config.ts";
import { replaceSelf } from "./replace.ts";

it("finds a leader that only the list of servers has, and waits longer after a timeout", async () => {
  const ca = await createCa("peer-ca");
  const pair = await issue({ ca, cn: "a", sans: ["localhost"], server: true, client: true });
  const tls = { ca: Buffer.from(ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) };
  const clock = new ManualClock();
  const timeouts: number[] = [];
  const respondTo = (call: ServerUnaryCall<AskRequest, AskResponse>): Parameters<typeof AskResponse.create>[0] => {
    if (call.request.question?.$case === "listMembers") return { answer: { $case: "listMembers", value: {} } };
    timeouts.push(Number(call.getDeadline()) - Date.now());
    if (timeouts.length > 1) return { answer: { $case: "memberAdd", value: { member: { ID: 7n } } } };
    clock.advance(5000);
    return { answer: { $case: "error", value: { code: "Timeout" } } };
  };
  const leader = new Server();
  leader.addService(PeerServiceService, {
    ask: (call: ServerUnaryCall<AskRequest, AskResponse>, respond: sendUnaryData<AskResponse>) =>
      respond(null, AskResponse.fromPartial(respondTo(call)!)),
  });
  const own = ServerCredentials.createSsl(null, [{ cert_chain: tls.cert, private_key: tls.key }]);
  const peerPort = await promisify(leader.bindAsync.bind(leader))("127.0.0.1:0", own);
  const hostDir = mkdtempSync(`${memoryTmpdir()}/trireme-replace-`);
  onTestFinished(() => {
    leader.forceShutdown();
    rmSync(hostDir, { recursive: true });
  });
  writeFileSync(`${hostDir}/servers.json`, JSON.stringify([{ address: "localhost" }]));
  // The first server of a cluster was started with no other member.
  const config = { name: "b", address: "b", peerPort, dataDir: `${hostDir}/store`, initialCluster: new Map() };
  const options = { config: config as unknown as StoreConfig, hostDir, tls, log, clock };
  const member = await replaceSelf(options, { cause: "empty" });
  expect(member.identity.memberId).toBe(7n);
  expect(timeouts[1]).toBeGreaterThan(5500);
});
