/**
 * Goal: a person can find the cause of a problem and repair it in the page alone: roll back, back up and restore, and
 * recover a lost node. Method: both browsers, on a cluster of its own, since a node is removed. Each step checks the
 * files in the volumes.
 */
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { BROWSERS, launchBrowser } from "../browser.ts";
import { CLUSTER, ROOT } from "../cluster.ts";
import { eventually, must, within } from "../process.ts";
import { NARROW, type Tab, WIDE, logIn, overflows, violations } from "./tab.ts";

const NAME = `${CLUSTER.slice(0, 12)}-page`;
const dir = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
const TIMEOUT = { timeout: 600_000 };
const PROJECT = "/projects/shop/shop";
const VOLUMES = `${PROJECT}/volumes`;
const busybox = (command: string) => ({
  image: BUSYBOX_IMAGE,
  command: ["sh", "-c", command],
  stop_grace_period: "1s",
});
const db = { ...busybox("sleep 1d"), volumes: ["data:/data", "log:/log"] };
const report = { ...busybox("echo report sent"), "x-trireme": { schedule: "0 3 29 2 *" } };
const SITE = `[ $$MODE != broken ] || { echo "unknown mode"; exit 1; }; echo ok >/tmp/index.html; exec httpd -f -p 80 -h /tmp`;

function apply(MODE: string): Promise<string> {
  const web = { ...busybox(SITE), ports: ["8661:80"], environment: { MODE } };
  const file = { name: "shop", services: { db, report, web }, volumes: { data: {}, log: {} } };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify(file));
  return sh("tri apply -f compose.yaml");
}

const sh = (script: string): Promise<string> =>
  must("bash", ["-ec", script], {
    env: { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` },
    timeoutMs: TIMEOUT.timeout,
    cwd: dir,
  });
const write = (text: string) => sh(`tri exec -n shop db -- sh -c 'echo ${text} | tee /data/row >/log/row'`);
const holds = (text: string) =>
  eventually(`both volumes hold ${text}`, async () =>
    expect(await sh("tri exec -n shop db -- cat /data/row /log/row")).toBe(`${text}\n${text}\n`),
  );

let tab: Tab;
const button = (name: string | RegExp): Locator => tab.page.getByRole("button", { name, exact: true }).first();
const shows = (text: string | RegExp) => tab.page.getByText(text).first().waitFor({ timeout: 180_000 });

async function start(name: (typeof BROWSERS)[number]): Promise<Browser> {
  const browser = await launchBrowser(name);
  onTestFinished(() => browser.close());
  tab = await logIn(browser, (await sh("tri ui --no-open")).trim());
  return browser;
}

async function inspect(name: string): Promise<void> {
  for (const viewport of [NARROW, WIDE]) {
    await tab.page.setViewportSize(viewport);
    expect.soft([...(await violations(tab.page)), ...(await overflows(tab.page))], name).toEqual([]);
  }
}

async function backUp(): Promise<void> {
  await tab.open(VOLUMES);
  await button("Back up now: data").click();
  await shows(/\w+ is backed up\./);
  await button("Done").click();
}

beforeAll(async () => {
  await sh("tri up --servers 1 --nodes 2");
  await sh("git init -q; git -c user.name=t -c user.email=t@example.com commit -qm first --allow-empty");
  await apply("calm");
}, TIMEOUT.timeout);

afterAll(() => sh(`tri down --purge; rm -r ${dir}`), TIMEOUT.timeout);

it("says that backups are off, and refuses a backup with the fix", TIMEOUT, async () => {
  await start("chromium");
  await shows("Backups are off.");
  await tab.open(VOLUMES);
  await button("Back up now: data").click();
  await shows(/backups are not enabled\s+Fix: .*tri backup enable/);
  await inspect("refusal");
  await sh("tri backup enable --schedule none");
});

it("shows a compose project as services, and runs its schedule", TIMEOUT, async () => {
  await start("chromium");
  await tab.open(PROJECT);
  await button("Scale web").waitFor();
  expect(await button("Scale db").count()).toBe(0);
  const text = await tab.page.locator("main").innerText();
  expect(text).not.toMatch(/StatefulSet|Deployment|CronJob|Ingress|Secret|Workload|\bpods?\b/i);
  expect(text).toMatch(new RegExp(`took \\w+ · commit\\s${(await sh("git rev-parse HEAD")).slice(0, 7)}`));
  expect(text).toMatch(/report\s+in \w+\s+Has not run yet/);
  await button("Run now: report").click();
  await button("Run").click();
  await tab.page.getByRole("table", { name: "Schedules" }).getByText("Succeeded").waitFor();
  await inspect("project");
  await tab.page.getByRole("link", { name: "report", exact: true }).click();
  await shows("report sent");
});

it("shows a failed release, and then a broken site, as one card whose button rolls back", TIMEOUT, async () => {
  await start("chromium");
  const cards = tab.page.getByRole("article");
  await expect(apply("broken")).rejects.toThrow("unknown mode");
  await cards.getByText("unknown mode").waitFor();
  await inspect("failed-release");
  await apply("busy");
  await cards.waitFor({ state: "detached" });
  await sh("tri exec -n shop web -- rm /tmp/index.html");
  await cards.getByText("Revision 3", { exact: true }).waitFor({ timeout: 180_000 });
  expect(await cards.getByRole("button").allInnerTexts()).toEqual(["Restart web…", "Roll back to revision 1…"]);
  await inspect("broken-site");
  await tab.open(PROJECT);
  await button("Restart web…").click();
  await shows("Files that it has written elsewhere are lost.");
  await inspect("restart");
  await button("Cancel").click();
  await button("Roll back to revision 1…").click();
  await shows("volumes keep their content");
  await inspect("rollback");
  await button("Roll back").click();
  await shows("Succeeded: revision 1");
  await tab.open(`${PROJECT}/releases`);
  await inspect("releases");
});

it.each(BROWSERS)("restores a chosen snapshot of a service in %s, and undoes that", TIMEOUT, async (name) => {
  await start(name);
  await write(`chosen-${name}`);
  await backUp();
  const chosen = /^(\w{8}) +data /m.exec(await sh("tri volume snapshots data -n shop"))![1]!;
  await write("newer");
  await backUp();
  await write("unsaved");
  await inspect(`volumes-${name}`);
  await button(`Restore data from ${chosen}`).click();
  await shows(new RegExp(`replaces data, log with backup ${chosen}, which is \\w+ old. Everything written since`));
  await inspect(`question-${name}`);
  await holds("unsaved");
  await button("Restore").click();
  await shows("Restored data and log");
  await holds(`chosen-${name}`);
  await inspect(`outcome-${name}`);
  await tab.page.getByRole("link", { name: "review and undo the restore" }).click();
  await button("Undo…").click();
  await shows("returns to its state before this change");
  await button("Undo").click();
  await within(180_000, "the undo has finished", () => holds("unsaved"));
  expect(tab.failures).toEqual([]);
});

it("recovers a killed node, although the page is closed meanwhile", TIMEOUT, async () => {
  await start("chromium");
  await write("saved");
  await backUp();
  await write("lost");
  const node = /node\d/.exec(await sh("tri volume ls -n shop"))![0];
  await sh(`tri host kill ${node}; rm -r /var/lib/trireme/${NAME}/hosts/${node}/local-path`);
  await tab.open("/");
  const cards = tab.page.getByRole("article");
  await cards.getByRole("heading", { name: `${node} is down` }).waitFor();
  await cards.getByRole("link", { name: /^shop is d/ }).waitFor();
  expect(await cards.allInnerTexts()).toEqual([expect.stringMatching(/data of shop: last backup \w+ ago/)]);
  await inspect("lost");
  await button(`Recover ${node}…`).click();
  await shows(`This removes node ${node} from the cluster. What was written after these copies is lost.`);
  await inspect("plan");
  await button("Recover").click();
  await shows(/removing node|restoring the volumes|volume shop\//);
  await tab.page.close();

  await within(180_000, "the recovery has finished", () => sh("tri get noderecoveries | grep Succeeded"));
  await holds("saved");
  expect(await sh("tri get nodes")).not.toContain(node);
});
