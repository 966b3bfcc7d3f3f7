/**
 * Goal: only a machine whose kernel is silent is declared dead, and a broken link is named and stops no pod's traffic,
 * also if the leading server is at one of its ends. Method: three machines that are each server and node.
 */
import { type Node, type Pod, findCondition } from "@trireme/api";
import { sleep } from "@trireme/base";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type ClusterStatus, HELLO, inHost, ownCluster } from "../cluster.ts";
import { within } from "../process.ts";

const tri = ownCluster("link");
const OPTIONS = { timeout: 600_000 };

beforeAll(() => tri(`up --small --servers 3 -f ${HELLO}`), OPTIONS.timeout);
afterAll(() => tri("down --purge"));

const status = async (): Promise<ClusterStatus> => JSON.parse(await tri("status -o json"));
const pods = async (): Promise<Pod[]> => JSON.parse(await tri("get pods -o json")).items;

async function readinessOf(name: string): Promise<string | undefined> {
  const node: Node = JSON.parse(await tri(`get node ${name} -o json`));
  return findCondition(node.status, "Ready")?.reason;
}

it("routes around a broken link, and names it until it is repaired", OPTIONS, async () => {
  const { elections, nodes, servers } = await status();
  const leader = elections["controllers"]!;
  // The store keeps its leader, so that the controllers keep theirs.
  const other = servers.find((one) => one.name !== leader && !one.leader)!.name;
  const before = await pods();
  const reaches = async (from: string, to: string): Promise<void> => {
    const { netns } = nodes.find(({ name }) => name === from)!;
    const url = `http://${before.find(({ spec }) => spec.nodeName === to)!.status!.podIP}:8080/readyz`;
    expect(await inHost(netns, "curl", ["-fsS", "-m", "3", "--noproxy", "*", url])).toMatchObject({ code: 0 });
  };
  const bothWays = () => Promise.all([reaches(leader, other), reaches(other, leader)]);
  await within(60_000, "the tunnel works", bothWays);
  await tri(`local cut ${leader} --from ${other}`);
  await tri(`local cut ${other} --from ${leader}`);
  await within(60_000, "the ends reach each other's pods", bothWays);
  const sentence = `the network between ${[leader, other].toSorted().join(" and ")} is broken`;
  await within(90_000, "the status names the link", async () => expect(await tri("status")).toContain(sentence));
  await bothWays();
  await tri(`local heal ${leader} ${other}`);
  await within(90_000, "the alert has ended", async () => expect(await tri("status")).not.toContain("the network"));
  await bothWays();
  expect((await pods()).map(({ metadata }) => metadata.uid)).toEqual(before.map(({ metadata }) => metadata.uid));
});

it("declares a machine dead after a power cut, but not while it is frozen", OPTIONS, async () => {
  const name = (await status()).elections["controllers"]!;
  await tri(`local freeze ${name}`);
  await within(90_000, "it has missed heartbeats", async () =>
    expect(await readinessOf(name)).toBe("NodeStatusUnknown"),
  );
  await sleep(5000);
  expect(await readinessOf(name)).toBe("NodeStatusUnknown");
  await tri(`local kill ${name}`);
  await within(60_000, "it is dead", async () => expect(await readinessOf(name)).toBe("NodeDead"));
  await tri(`local start ${name}`);
  await within(90_000, "it has returned", async () => expect(await readinessOf(name)).toBe("KubeletReady"));
});
