/**
 * Goal: a person can back up and restore a volume, and recover a lost node, in the page alone. Method: both browsers, on
 * a cluster of its own, since a node is removed. Each step checks the files in the volumes.
 */
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/extensions";
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { BROWSERS, launchBrowser } from "../browser.ts";
import { CLUSTER, ROOT } from "../cluster.ts";
import { eventually, must, within } from "../process.ts";
import { NARROW, type Tab, WIDE, logIn, overflows, violations } from "./tab.ts";

const NAME = `${CLUSTER.slice(0, 12)}-page`;
const dir = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
const TIMEOUT = { timeout: 600_000 };
const VOLUMES = "/projects/shop/shop/volumes";
const db = { image: BUSYBOX_IMAGE, command: "sleep 1d", stop_grace_period: "1s", volumes: ["data:/data", "log:/log"] };
const FILE = JSON.stringify({ name: "shop", services: { db }, volumes: { data: {}, log: {} } });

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
  writeFileSync(join(dir, "compose.yaml"), FILE);
  await sh("tri apply -f compose.yaml");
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
  await shows(`Node ${node} is not ready, and has 2 volumes.`);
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
