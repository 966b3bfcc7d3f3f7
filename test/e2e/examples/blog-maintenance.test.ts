/**
 * Goal: planned work on three machines fails no page and no upload of the example blog, and loses nothing. Method: a
 * dedicated cluster runs the blog with standbys and `max_loss`, under a visitor with a timeout of 30 s and no retry.
 */
import type { Node, PersistentVolume } from "@trireme/api";
import { freshCopyOf } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { BlogVisitor } from "../blog-visitor.ts";
import { ownCluster } from "../cluster.ts";
import { within } from "../process.ts";

const TIMEOUT = { timeout: 900_000 };
const FILES = "-f deploy/examples/blog/compose.yaml -f deploy/examples/blog/compose.three-machines.yaml";
/** Each of up to four backends has five connections, and so as many transactions that a switchover can end. */
const MAX_ENDED_TRANSACTIONS = 20;
const tri = ownCluster("blog");
const triOfVersion2 = ownCluster("blog", { env: { BACKEND_VERSION: "2" } });
let visitor: BlogVisitor;

/** Waits until the next machine may leave. */
const untilProtected = (): Promise<void> =>
  within(300_000, "the database has its standbys, and the uploads have a fresh copy", async () => {
    expect(JSON.parse(await tri("get statefulset postgres -n blog -o json")).status.readyReplicas).toBe(3);
    const volumes: PersistentVolume[] = JSON.parse(await tri("get pv -o json")).items;
    expect(freshCopyOf(volumes.find(({ spec }) => spec.claimRef?.name === "uploads")!)).toBeDefined();
  });

async function expectUnnoticed(name: string, event: () => Promise<unknown>, mayFail: number): Promise<void> {
  const tallies = await visitor.during(() => event().then(untilProtected));
  console.log(`${name}: ${JSON.stringify(tallies)}`);
  expect(tallies).toMatchObject({ page: { errors: [] }, upload: { errors: [] } });
  expect(tallies.article.failed).toBeLessThanOrEqual(mayFail);
  expect(await visitor.takeLost()).toEqual([]);
}

beforeAll(async () => {
  await tri("up --small --servers 3");
  const { status }: Node = JSON.parse(await tri("get node server1 -o json"));
  const address = status!.addresses!.find(({ type }) => type === "InternalIP")!.address.replace(/\d+$/, "100");
  await tri(`cluster set network.virtual-ip=${address}`);
  await tri(`up ${FILES} --run-images-ts`);
  await untilProtected();
  visitor = new BlogVisitor(`http://${address}:8090`);
  await within(60_000, "the blog responds", () => visitor.visit("page"));
}, TIMEOUT.timeout);

afterAll(() => tri("down --purge"), TIMEOUT.timeout);

it("a release", TIMEOUT, () => expectUnnoticed("release", () => triOfVersion2(`apply ${FILES} --no-build`), 0));

it("a restart of the database", TIMEOUT, () =>
  expectUnnoticed("restart", () => tri("restart postgres -p blog"), MAX_ENDED_TRANSACTIONS),
);

it.each(["server1", "server2", "server3"])("a drain of %s", TIMEOUT, (node) => {
  const drain = () => tri(`node drain ${node}`).finally(() => tri(`node uncordon ${node}`));
  return expectUnnoticed(`drain of ${node}`, drain, MAX_ENDED_TRANSACTIONS);
});

it("a reboot of all machines", TIMEOUT, () =>
  // Each reboot can be a switchover.
  expectUnnoticed("reboot", () => tri("cluster reboot"), 3 * MAX_ENDED_TRANSACTIONS),
);
