/**
 * Goal: a site returns from a reboot while the store is full, and deletions end the alarm. Method: a cluster of one host
 * with a quota of 12 MiB, which ConfigMaps fill.
 */
import { randomBytes } from "node:crypto";
import { pollUntil } from "@trireme/base";
import { afterAll, expect, it } from "vitest";
import { HELLO, ownCluster } from "../cluster.ts";
import { fetchText } from "../http.ts";

const tri = ownCluster("full", { env: { TRIREME_QUOTA_BYTES: `${12 * 2 ** 20}` } });

const create = (name: string): Promise<string> => {
  const metadata = { name, labels: { fill: "" } };
  const data = { x: randomBytes(300_000).toString("hex") };
  return tri("apply -f -", JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data }));
};

const until = <T>(message: string, check: () => Promise<T>): Promise<unknown> =>
  pollUntil(check, { message, intervalMs: 2000, timeoutMs: 180_000, retryIf: () => true });

afterAll(() => tri("down --purge"));

it("serves after a reboot, names the cause, and accepts writes after a deletion", { timeout: 600_000 }, async () => {
  await tri(`up --small -f ${HELLO}`);
  await expect(async () => {
    for (let i = 0; i < 40; i++) await create(`fill-${i}`);
  }).rejects.toThrow("database space exceeded");

  await tri("host kill server1");
  await tri("host start server1");
  const { nodes } = JSON.parse(await tri("status -o json"));
  await until("the site is down", () => fetchText(`http://${nodes[0].address}:30080/`));
  await until("the status does not name the store", async () => (await tri("status")).includes("the store is full"));

  await tri("delete configmaps -l fill");
  await until("writes still fail", () => create("after"));
});
