import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { isFailure, readVerdict } from "./verdict.ts";

it("counts an unknown health as a failure", async () => {
  const reject = () => Promise.reject(new TriremeError("ServiceUnavailable", "no reports"));
  const client = {
    resource: () => ({ list: reject, get: reject }),
    raw: async () => ({ status: 403 }),
  } as unknown as ApiClient;
  const verdict = await readVerdict(client, undefined);
  expect([verdict.state, isFailure(verdict)]).toEqual(["Unknown", true]);
});

it.each([
  ["second-server/db/data", true],
  ["backup/data", false],
])("counts the alert %s as a failure: %s", (id, expected) => {
  const problems = [{ id, namespace: "shop", severity: "Critical", since: "", summary: "" }];
  expect(isFailure({ state: "Degraded", summary: "", problems })).toBe(expected);
});

const LOST = [{ name: "s1", version: "1", raft: { role: "candidate" } }, { name: "s2" }, { name: "s3" }];
const FULL = [{ name: "s1", version: "1", raft: { role: "leader", alarms: [{ type: "NOSPACE" }] } }];

it.each([
  ["the store has reached its quota", FULL, "True"],
  ["the majority of the servers is lost", LOST, undefined],
  ["no server runs the controllers", LOST, "False"],
  ["no application is running", LOST, "True"],
])("names the cause of stale reports, and trusts a read over late servers: %s", async (summary, servers, status) => {
  const get = async () => {
    if (status === undefined) throw new TriremeError("ServiceUnavailable", "no quorum");
    return { conditions: [{ status }] };
  };
  const raw = async () => ({ status: 200, body: Buffer.from(JSON.stringify({ server: "s1", servers })) });
  const client = { resource: () => ({ list: async () => ({ items: [] }), get }), raw } as unknown as ApiClient;
  expect(await readVerdict(client, undefined)).toMatchObject({ summary });
});

it("shows an application that is down beside a store that rejects writes", async () => {
  const items = [{ metadata: { name: "blog" }, applications: [{ name: "blog", state: "Down" }] }];
  const raw = async () => ({ status: 200, body: Buffer.from(JSON.stringify({ server: "s1", servers: FULL })) });
  const resource = () => ({ list: async () => ({ items }), get: async () => ({ conditions: [{ status: "True" }] }) });
  const { state, problems } = await readVerdict({ resource, raw } as unknown as ApiClient, undefined);
  expect([state, ...problems.map(({ id }) => id)]).toEqual(["Down", "cluster/quota", "application/blog"]);
});
