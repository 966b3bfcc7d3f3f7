/**
 * Goal: one cause gives one message and one when it is over, also across a change of leader and without a majority.
 * Method: a cluster of its own, whose hosts are killed; a real mail server and a webhook on another host.
 */
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { launchBrowser } from "../browser.ts";
import { CLUSTER, type ClusterStatus, HELLO, ROOT } from "../cluster.ts";
import { type Finished, eventually, run } from "../process.ts";
import { logIn } from "../web/tab.ts";
import { Receivers } from "./receivers.ts";

const NAME = `${CLUSTER.slice(0, 14)}-note`;
const LONG = { timeout: 480_000 };
const OPS = "ops@example.com";

const tri = (args: readonly string[], input = ""): Promise<Finished> =>
  run(join(ROOT, "tri"), [...args, "--cluster", NAME], { cwd: ROOT, timeoutMs: 240_000, input });

async function ok(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await tri(args);
  expect(code, `tri ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

async function rejected(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await tri(args);
  expect(code, stdout).not.toBe(0);
  return stderr;
}

const status = async (): Promise<ClusterStatus> => JSON.parse(await ok("status", "-o", "json")) as ClusterStatus;
const count = (recipient: string, text: RegExp): number =>
  receivers.to(recipient).filter((one) => text.test(one.text)).length;

let receivers: Receivers;

beforeAll(async () => {
  await ok("up", "--servers", "1", "--nodes", "1");
  await ok("up", "--servers", "3", "--nodes", "1", "-f", HELLO);
  receivers = await Receivers.onHost(NAME);
}, LONG.timeout);

afterAll(async () => {
  await receivers?.stop();
  await ok("down", "--purge");
});

it("adds a channel only if its test message arrives, and shows its URL nowhere", async () => {
  expect(await ok("notify", "add", receivers.mailUrl(OPS))).toContain("channel mail added for the cluster");
  await receivers.waitFor(OPS, /This is a test/);
  expect((await tri(["notify", "add"], `${receivers.webhookUrl("/hook-s3cret")}\n`)).code).toBe(0);
  await receivers.waitFor("/hook-s3cret", /This is a test/);
  await ok("notify", "add", receivers.heartbeatUrl("/ping-s3cret"));

  const unsigned = receivers.webhookUrl("/other-s3cret").split("#")[0]!;
  const errors = [
    await rejected("notify", "add", unsigned, "--name", "other"),
    await rejected("notify", "add", unsigned),
  ];
  expect(errors).toEqual([expect.stringContaining("HTTP status 401"), expect.stringContaining("--name")]);
  const list = await ok("notify", "list");
  expect(list.match(/^\w+/gm)).toEqual(["NAME", "heartbeat", "mail", "webhook"]);
  const shown = [["get", "notificationchannels", "-A", "-o", "yaml"], ["history", "-A"], ["events", "-A"], ["audit"]];
  for (const text of [list, ...errors, ...(await Promise.all(shown.map((args) => ok(...args))))])
    expect(text).not.toContain("s3cret");
  expect((await run("grep", ["-rl", "s3cret", "--include=*.log*", `/var/lib/trireme/${NAME}/hosts`])).stdout).toBe("");
});

it("lets a project reach only the private networks that are opened, and never the cluster", async () => {
  const add = (url: string): string[] => ["notify", "add", url, "-n", "default"];
  expect(await rejected(...add(receivers.webhookUrl("/project")))).toContain("no public address");
  const data = { "notifications.allowed-networks": "0.0.0.0/0" };
  const metadata = { name: "trireme-settings", namespace: "kube-system" };
  const settings = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data });
  expect((await tri(["apply", "-f", "-"], settings)).code).toBe(0);
  await ok(...add(receivers.webhookUrl("/project")));
  const { servers, nodes } = await status();
  // The status counts the host of the receivers as a node.
  const machines = [...servers, ...nodes].map(({ address }) => address).filter((one) => one !== receivers.address);
  for (const address of [...machines, "10.96.0.1"])
    expect(await rejected(...add(`smtp://${address}:6443?to=${OPS}`)), address).toContain("no public address");
});

it("adds, tests, mutes and removes a channel on the page", async ({ onTestFinished }) => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const tab = await logIn(browser, (await ok("ui", "--no-open")).trim());
  const { page } = tab;
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const shows = (text: string | RegExp) => page.getByText(text).first().waitFor();
  await tab.open("/projects/default/hello/notifications");
  await click("Add a channel");
  await page.getByLabel("URL").fill(receivers.mailUrl("nobody@example.com"));
  await click("Test and add");
  await shows("the test message was not delivered");
  await page.getByLabel("URL").fill(receivers.mailUrl("page@example.com"));
  await click("Test and add");
  await shows("Added mail");
  for (const [verb, result] of [
    ["Test", "The test message was"],
    ["Mute", /Muted for (59|60)m/],
    ["Remove", "Removed mail"],
  ] as const) {
    await click(`${verb} mail`);
    await click(verb);
    await shows(result);
  }
  expect([count("page@example.com", /This is a test/), tab.failures]).toEqual([2, []]);
});

it("sends one message for a lost node and its application, also across a change of leader", LONG, async () => {
  await ok("host", "kill", "node1");
  const { text } = await receivers.waitFor(OPS, /node1/);
  expect(text).toMatch(/^[^\n]*node1[^\n]* since \d\d:\d\d.*Fix: .*hello is down/s);
  await receivers.waitFor("/hook-s3cret", /node1/);
  expect((await receivers.waitFor("/project", /hello is down/)).alerts).toMatchObject([{ namespace: "default" }]);

  const leader = (await status()).elections["controllers"]!;
  await ok("host", "kill", leader);
  await receivers.waitFor(OPS, new RegExp(leader));
  await ok("host", "start", "node1", leader);
  for (const recipient of [OPS, "/hook-s3cret"]) {
    await receivers.waitFor(recipient, /^Resolved.*node1/, 240_000);
    await receivers.waitFor(recipient, new RegExp(`^Resolved.*${leader}`));
    expect(receivers.to(recipient).map(({ title }) => title)).toHaveLength(5);
  }
  await receivers.waitFor("/project", /^Resolved.*hello/);
  expect(receivers.to("/project").map(({ title }) => title)).toHaveLength(3);
  expect(receivers.to("/ping-s3cret").length).toBeGreaterThan(2);
});

it("reports a lost majority once, and its end after the recovery that it names", LONG, async () => {
  await ok("host", "kill", "server1", "server2");
  const { text } = await receivers.waitFor(OPS, /majority of the servers is lost/);
  expect(text).toContain("run `tri server recover` on server3");
  await ok("server", "recover", "--yes");
  for (const recipient of [OPS, "/hook-s3cret"]) {
    await receivers.waitFor(recipient, /^Resolved.*majority/);
    expect(count(recipient, /majority/)).toBe(2);
  }
  expect(count("/project", /majority/)).toBe(0);
});

it("shows a channel that fails, mutes it, and removes it with its Secret", async () => {
  await receivers.stop();
  expect(await rejected("notify", "test", "mail")).toContain("the connection was refused");
  expect(await ok("notify", "list")).toMatch(/^mail .* Failing: the connection was refused/m);
  await eventually("the report has the failure", async () => {
    expect((await tri(["status"])).stdout).toMatch(/channel mail .*the connection was refused/);
  });
  expect(await ok("notify", "mute", "-n", "default", "--for", "2h")).toContain("webhook is muted for 2h");
  await ok("notify", "remove", "mail");
  await eventually("its Secret is gone", async () => {
    expect(await ok("get", "secrets", "-n", "kube-system")).not.toContain("notify-mail");
  });
});
