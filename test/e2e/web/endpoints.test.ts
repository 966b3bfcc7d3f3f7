/**
 * Goal: a link of `tri ui` logs in once, and the session is valid at each server. Method: requests as a browser sends
 * them, through the balancer.
 */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import { CLUSTER_PATH, type ClusterStatus, SESSIONS_PATH } from "@trireme/contracts";
import { expect, it } from "vitest";
import { ensureCluster, tri } from "../cluster.ts";
import { eventually } from "../process.ts";

/** Sends a request on a new connection, and so to the next server. */
async function send(link: URL, path: string, token?: string, body?: object) {
  const sent = request({
    host: "127.0.0.1",
    port: link.port,
    servername: link.hostname,
    rejectUnauthorized: false,
    agent: false,
    path,
    method: body === undefined ? "GET" : "POST",
    headers: token ? { authorization: `Bearer ${token}` } : {},
  });
  const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
  const { fingerprint256 } = (response.socket as TLSSocket).getPeerCertificate();
  return { status: response.statusCode, fingerprint256, text: await text(response) };
}

it("logs in once, and reports the roles of the servers", async () => {
  await ensureCluster();
  const { stdout, stderr } = await tri(["ui", "--no-open"]);
  const link = new URL(stdout.trim());
  const code = link.hash.slice("#code=".length);
  const logins = await Promise.all([1, 2, 3].map(() => send(link, SESSIONS_PATH, undefined, { code })));
  const accepted = logins.filter(({ status }) => status === 200);
  expect(accepted).toHaveLength(1);
  expect(new Set(logins.map(({ fingerprint256 }) => fingerprint256)).size).toBe(1);
  expect(stderr).toContain(logins[0]!.fingerprint256);
  expect((await send(link, "/ui/")).text).toContain("/ui/assets/");

  const { token } = JSON.parse(accepted[0]!.text) as { token: string };
  const roles = async (): Promise<string[]> => {
    const { servers } = JSON.parse((await send(link, CLUSTER_PATH, token)).text) as ClusterStatus;
    return servers.map(({ raft }) => raft?.role ?? "down").toSorted();
  };
  await eventually("a leader", async () => expect(await roles()).toEqual(["follower", "follower", "leader"]));
});
