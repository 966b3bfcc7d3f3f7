// Goal: one tenant takes neither the connection table nor the DNS server's socket from the others. Method: a node and
// three pods in network namespaces, with the agent's rules. The table's real size is that of the machine, so the agent
// is given a small one.
import { execFileSync, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";

const HARNESS = fileURLToPath(new URL("network-shares-harness.ts", import.meta.url));
const CAPACITY = 400;
const GREEDY = "10.244.1.2";
const SIBLING = "10.244.1.3";
const OTHER = "10.244.1.4";
/** The timeouts of a connection that must succeed, and of one that must not. */
const OPEN_MS = 20_000;
const BLOCKED_MS = 500;

/** Starts the harness in a new network namespace. */
function start() {
  const child = spawn("unshare", ["--net", process.execPath, HARNESS], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    child,
    async call(...command: unknown[]): Promise<unknown> {
      child.stdin.write(`${JSON.stringify(command)}\n`);
      return JSON.parse((await lines.next()).value as string);
    },
    run: (script: string): string =>
      execFileSync("nsenter", [`--net=/proc/${child.pid}/ns/net`, "sh", "-ec", script], { encoding: "utf8" }),
  };
}

const node = start();
const greedy = start();
const sibling = start();
const other = start();
const receivedFrom = async (ip: string): Promise<number> =>
  ((await node.call("received")) as Record<string, number>)[ip] ?? 0;

beforeAll(async () => {
  // A response shows that the namespace exists.
  await Promise.all([node, greedy, sibling, other].map((one) => one.call("warnings")));
  // The kernel tracks connections only while a rule needs them, as those of Services do.
  node.run(`ip link add cni0 up type bridge; ip address add 10.244.1.1/24 dev cni0
    nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c ct state new'`);
  for (const [ip, pod] of Object.entries({ [GREEDY]: greedy, [SIBLING]: sibling, [OTHER]: other })) {
    node.run(`ip link add ${ip} up master cni0 type veth peer name eth0 netns ${pod.child.pid}`);
    pod.run(`ip link set eth0 up; ip address add ${ip}/24 dev eth0`);
  }
  await node.call("serve", { [GREEDY]: "greedy", [SIBLING]: "greedy", [OTHER]: "other" }, CAPACITY);
});

afterAll(() => {
  for (const { child } of [node, greedy, sibling, other]) child.stdin.end();
});

it("does not limit a namespace with most of the connection table while a quarter is free", async () => {
  await greedy.call("send", 1, 53);
  expect(await greedy.call("connect", 0.2 * CAPACITY, true, OPEN_MS)).toBe(true);
  // These stay in the table, in the state TIME_WAIT.
  expect(await sibling.call("connect", 0.5 * CAPACITY, false, OPEN_MS)).toBe(true);
  await sleep(2000);
  expect([await node.call("warnings"), node.run("nft list tables")]).toEqual([[], "table ip t\n"]);
});

it("then drops the new connections of all its pods, and no others", async () => {
  expect(await other.call("connect", 0.1 * CAPACITY, true, OPEN_MS)).toBe(true);
  await expect.poll(() => node.call("warnings")).toEqual([expect.stringMatching(/^ConnectionsLimited: .* greedy /)]);
  for (const pod of [greedy, sibling]) expect(await pod.call("connect", 1, true, BLOCKED_MS)).toBe(false);
  expect(await other.call("connect", 10, true, OPEN_MS)).toBe(true);
  expect(await greedy.call("echo")).toBe(0.2 * CAPACITY);
});

it("keeps its UDP flows that get no replies, and lets the limit expire without the agent", async () => {
  await greedy.call("send", 1, 53);
  await expect.poll(() => receivedFrom(GREEDY)).toBe(2);
  expect(node.run("nft list set ip trireme-conntrack limited")).toContain(`${GREEDY} expires`);
});

it("ends the limit when the table has room", async () => {
  node.run(`conntrack -D -s ${SIBLING} 2>&1`);
  expect(await greedy.call("connect", 1, true, OPEN_MS)).toBe(true);
  expect(await node.call("warnings")).toHaveLength(1);
});

it("passes the DNS queries of a pod while it drops those of a flood", async () => {
  expect(await node.call("limitDns")).toBe(true);
  expect(await node.call("limitDns", "1/minute burst 50 packets")).toBe(true);
  // While the server does not read, the flood would fill the buffer of its socket.
  node.child.kill("SIGSTOP");
  await sibling.call("send", 5000, 53);
  await other.call("send", 40, 53);
  node.child.kill("SIGCONT");
  await expect.poll(() => receivedFrom(OTHER)).toBe(40);
  expect(await receivedFrom(SIBLING)).toBeLessThan(60);
});

it("warns if the kernel rejects the limit for DNS", async () => {
  expect(await node.call("limitDns", "unsupported")).toBe(false);
  expect(await node.call("warnings")).toContainEqual(expect.stringMatching(/^DnsNotLimited: /));
});
