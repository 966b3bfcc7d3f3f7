/**
 * Goal: the status names a broken link, also if the leading server is at one of its ends. Method: three machines that
 * are each server and node, and a cut between the leader of the controllers and another.
 */
import { afterAll, expect, it } from "vitest";
import { type ClusterStatus, HELLO, ownCluster } from "../cluster.ts";
import { within } from "../process.ts";

const tri = ownCluster("link");

afterAll(() => tri("down --purge"));

it("names the link between the leader and another machine, until it is repaired", { timeout: 600_000 }, async () => {
  await tri(`up --small --servers 3 -f ${HELLO}`);
  const { elections, servers }: ClusterStatus = JSON.parse(await tri("status -o json"));
  const leader = elections["controllers"]!;
  // The store keeps its leader, so that the controllers keep theirs.
  const other = servers.find((one) => one.name !== leader && !one.leader)!.name;
  await tri(`local cut ${leader} --from ${other}`);
  await tri(`local cut ${other} --from ${leader}`);
  const sentence = `the network between ${[leader, other].toSorted().join(" and ")} is broken`;
  await within(90_000, "the status names the link", async () => expect(await tri("status")).toContain(sentence));
  await tri(`local heal ${leader} ${other}`);
  await within(90_000, "the alert has ended", async () => expect(await tri("status")).not.toContain("the network"));
});
