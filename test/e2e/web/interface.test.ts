/**
 * Goal: a person can find a failure in the web interface, see its cause and undo it; safely, and with the keyboard alone.
 * Method: Chromium on the local cluster. The steps that follow the story use only keys, and axe checks every page.
 */
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { launchBrowser } from "../browser.ts";
import {
  ROOT,
  applyText,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  settledStatus,
  tri,
  triOk,
} from "../cluster.ts";
import { must } from "../process.ts";
import { HOSTILE, PAGES, PASSWORD, SHOP, WIKI, breakCheckout, deployShop } from "./shop.ts";
import { NARROW, type Tab, WIDE, logIn, overflows, settled, violations } from "./tab.ts";

const PASTED = "pasted";
const MAX_TABS = 150;

let browser: Browser;
let admin: Tab;
let page: Page;
let link: string;

beforeAll(async () => {
  await ensureCluster();
  await deployShop();
  browser = await launchBrowser();
  link = (await triOk("ui", "--no-open")).trim();
  admin = await logIn(browser, link);
  ({ page } = admin);
});

// Plans read objects that may not exist, and the browser logs each such response.
const ABSENT = /status of 404 .*\/namespaces\//;

afterEach(() => expect(admin.failures.splice(0).filter((text) => !ABSENT.test(text))).toEqual([]));

afterAll(async () => {
  await browser?.close();
  await tri(["user", "remove", "dana", "--project", SHOP]);
  await Promise.all([SHOP, WIKI, PASTED].map(leaveNamespace));
});

/** Presses Tab until the element has the focus. */
async function tabTo(target: Locator): Promise<void> {
  await target.waitFor();
  for (let presses = 0; !(await target.evaluate((element) => element.matches(":focus"))); presses++) {
    if (presses === MAX_TABS) throw new Error(`Tab does not reach ${target}`);
    await page.keyboard.press("Tab");
  }
}

async function activate(target: Locator): Promise<void> {
  await tabTo(target);
  await expect.poll(() => target.getAttribute("aria-disabled")).not.toBe("true");
  await page.keyboard.press("Enter");
}

const button = (name: string): Locator => page.getByRole("button", { name, exact: true });
const anchor = (name: string | RegExp): Locator => page.getByRole("link", { name, exact: true }).first();
const shows = (text: string | RegExp, within: Locator | Page = page): Promise<void> =>
  within.getByText(text).first().waitFor();

async function goTo(text: string): Promise<void> {
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Go to" }).and(page.locator(":focus")).waitFor();
  await page.keyboard.type(text);
  await page.getByRole("option").first().waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

it("logs in once with a link, and leaves no credential in the address", async () => {
  expect(page.url()).toBe(new URL("/ui/", link).href);
  const other = await browser.newPage({ ignoreHTTPSErrors: true });
  const response = await other.goto(link);
  expect(response?.headers()["content-security-policy"]).toMatch(/script-src 'self'(;|$)/);
  await other.getByRole("alert").waitFor();
  expect(other.url()).toBe(new URL("/ui/login", link).href);
  expect(await violations(other)).toEqual([]);
  await other
    .getByLabel("Or paste a bearer token")
    .fill((await kubectl("create", "token", "default", "-n", WIKI)).trim());
  await other.keyboard.press("Enter");
  await other.getByRole("heading", { name: "Overview" }).waitFor();
  await other.close();
});

it("loads its first page in less than 400 kB", async () => {
  const { page: fresh } = await logIn(browser, (await triOk("ui", "--no-open")).trim());
  await settled(fresh);
  const bytes = await fresh.evaluate(() =>
    performance
      .getEntriesByType("resource")
      .reduce(
        (sum, entry) =>
          sum + (entry.name.includes("/ui/") ? (entry as unknown as { encodedBodySize: number }).encodedBodySize : 0),
        0,
      ),
  );
  process.stdout.write(`first page: ${Math.round(bytes / 1000)} kB\n`);
  expect(bytes).toBeGreaterThan(50_000);
  expect(bytes).toBeLessThan(400_000);
  await fresh.close();
});

it("leads from a failing project to the log of its removed pod, to the change, and to its undo", async () => {
  const health = page.getByRole("status", { name: "Health" });
  await shows("Healthy:", health);
  const removed = await breakCheckout();
  await kubectl("delete", "pod", "-n", SHOP, removed);
  await shows(`${SHOP} is d`, health);
  await shows("cannot resolve the host", page.getByRole("article"));
  expect(await page.getByRole("article").count()).toBe(1);
  await activate(anchor("Logs"));
  const pods = page.getByRole("combobox", { name: "Pod" });
  await page.getByRole("option", { name: `${removed} (removed)` }).waitFor({ state: "attached" });
  await tabTo(pods);
  await page.keyboard.type(removed);
  expect(await pods.inputValue()).toBe(removed);
  await page
    .locator(`.log-line:has([title="${removed}/checkout"])`)
    .getByText("cannot resolve the host")
    .first()
    .waitFor();

  await activate(anchor("Overview"));
  await shows("changed Deployment checkout", page.getByRole("article"));
  await activate(anchor("Review and undo this change"));
  await shows("db-primary", page.getByRole("dialog"));
  expect(await violations(page)).toEqual([]);
  await activate(button("Undo…"));
  await shows("Change Deployment checkout");
  await activate(button("Undo"));
  await shows("Healthy:", health);
});

it("edits a ConfigMap after it has shown the diff", async () => {
  await goTo("settings configmap webshop");
  await activate(anchor("YAML"));
  await tabTo(page.getByRole("textbox", { name: "YAML of settings" }));
  await page.keyboard.press("Control+End");
  await page.keyboard.insertText("  THEME: winter\n");
  await kubectl("patch", "configmap", "settings", "-n", SHOP, "-p", '{"data":{"CURRENCY":"CHF"}}');
  await page.keyboard.press("Shift+Tab");
  await activate(button("Review changes"));
  await page.getByRole("dialog").locator(".cm-changedLine").getByText("winter").waitFor();
  expect((await getJson("configmap", "settings", "-n", SHOP)).data.THEME).toBeUndefined();
  const collapsed = page.getByRole("dialog").locator(".cm-collapsedLines");
  await collapsed.first().waitFor();
  await activate(page.getByRole("dialog").getByRole("textbox"));
  await expect.poll(() => collapsed.count()).toBe(0);
  await activate(button("Apply"));
  await shows("ConfigMap settings is updated.");
  expect((await getJson("configmap", "settings", "-n", SHOP)).data).toMatchObject({ THEME: "winter", CURRENCY: "CHF" });
});

it("opens a terminal, which the keyboard can leave", async () => {
  await goTo("terminal of wiki");
  await activate(button("Open terminal"));
  await shows("/ #", page.locator(".xterm-rows"));
  await page.keyboard.type("echo $((6 * 7))-$HOSTNAME\n");
  await shows("42-pages-", page.locator(".xterm-rows"));
  expect(await violations(page)).toEqual([]);
  await page.keyboard.press("F6");
  await button("Open terminal").and(page.locator(":focus")).waitFor();
});

it("restores a deleted Deployment, and scales it", async () => {
  await kubectl("delete", "deployment", "pages", "-n", WIKI);
  await activate(anchor("Timeline"));
  await activate(page.getByRole("link", { name: "deleted Deployment pages" }).first());
  await activate(button("Restore…"));
  await activate(button("Restore"));
  await shows("Deployment pages is restored.");
  await goTo("wiki project");
  await activate(button("Scale pages"));
  await tabTo(page.getByLabel("Replicas"));
  await page.keyboard.type("3\n");
  await page.getByRole("cell", { name: "3 replicas", exact: true }).waitFor();
});

it("deploys a pasted compose file after it has shown the plan", async () => {
  await admin.open("/deploy");
  await tabTo(page.getByRole("textbox", { name: "Compose file" }));
  await page.keyboard.insertText(
    `name: ${PASTED}\nservices:\n  worker:\n    image: ${BUSYBOX_IMAGE}\n    command: sleep 3600\n    stop_grace_period: 1s\n`,
  );
  await activate(button("Show the plan"));
  await activate(page.getByText(/^\d+ Kubernetes objects?$/));
  await shows("Create Deployment worker");
  expect(await violations(page)).toEqual([]);
  await activate(button("Deploy"));
  await page.getByRole("heading", { name: PASTED }).waitFor();
  await shows("Healthy");
  await activate(anchor("Releases"));
  await shows("Succeeded: revision 1");
  expect(await violations(page)).toEqual([]);
});

it("shows markup and escape sequences as text", async () => {
  await kubectl("exec", "-n", SHOP, "db-0", "--", "sh", "-c", 'echo "$0" >/proc/1/fd/1', HOSTILE);
  await applyText(
    JSON.stringify({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "hostile", namespace: SHOP },
      data: { text: HOSTILE },
    }),
  );
  for (const path of [`${PAGES.pod}/logs`, `/resources/configmaps/${SHOP}/hostile`]) {
    await admin.open(path);
    await shows('<img src=x onerror="document.title=1">␛]0;title␇');
    expect(await page.locator("main img").count()).toBe(0);
  }
});

it("shows a Secret only on request, and audits that", async () => {
  const reads = async (): Promise<string> =>
    triOk("audit", "secrets", "--verb", "get", "--user", "admin", "--since", "10m", "-o", "json");
  const count = async (): Promise<number> => (await reads()).split("HeadlessChrome").length - 1;
  const before = await count();
  await admin.open(PAGES.secret!);
  await button("Show the values").waitFor();
  expect(await page.content()).not.toContain(PASSWORD);
  expect(await count()).toBe(before);
  await activate(button("Show the values"));
  await shows(PASSWORD);
  await expect.poll(count).toBe(before + 1);
});

it("shows a user of one project that project, no errors, and why buttons are disabled", async () => {
  const kubeconfig = await triOk("user", "add", "dana", "--project", SHOP, "--role", "view");
  const own = await must("bash", ["-c", `${ROOT}/tri ui --no-open --kubeconfig <(cat)`], { input: kubeconfig });
  const user = await logIn(browser, own.trim());
  for (const path of Object.values(PAGES).filter((one) => !/^\/cluster\/|nodes/.test(one))) {
    await user.open(path);
    expect(await user.page.locator("main").innerText(), path).not.toMatch(/\bwiki\b|hello|forbidden/i);
    expect(await user.page.getByRole("alert").count(), path).toBe(0);
  }
  await user.open(PAGES["project-logs"]!);
  await shows("GET /products", user.page);
  await user.open("/timeline");
  await shows("changed Deployment checkout", user.page);
  await user.open(PAGES.project!);
  await user.page
    .getByRole("button", { name: "Restart storefront" })
    .and(user.page.locator("[aria-disabled=true]"))
    .hover();
  await shows(`You have no permission to patch deployments in ${SHOP}.`, user.page.locator(".tooltip"));
  expect(user.failures).toEqual([]);
  await triOk("user", "remove", "dana", "--project", SHOP);
  await shows("Your session has ended.", user.page);
  await user.page.close();
});

it(
  "has no violation that axe finds, on any page, and does not scroll sideways on a phone",
  { timeout: 900_000 },
  async () => {
    await breakCheckout();
    const found: string[] = [];
    for (const path of Object.values(PAGES)) {
      await admin.open(path);
      for (const [colorScheme, viewport] of [
        ["dark", NARROW],
        ["light", WIDE],
      ] as const) {
        await page.setViewportSize(viewport);
        await page.emulateMedia({ colorScheme });
        found.push(...(await violations(page)));
        found.push(...(await overflows(page)));
      }
    }
    expect(found).toEqual([]);
  },
);

it("shows the election after the leader is killed, and misses no change", async () => {
  const leader = (await settledStatus()).servers.find((server) => server.leader)!.name;
  await admin.open(`/resources/configmaps`);
  await activate(anchor("Cluster"));
  await shows("The cluster can lose 1 server.");
  await triOk("host", "kill", leader);
  try {
    const log = page.getByRole("log");
    await shows(`${leader}, the leader, has stopped responding.`, log);
    await shows(/was elected leader for term/, log);
    await shows("The cluster cannot lose another server.");
    await kubectl("create", "configmap", "after-the-election", "-n", SHOP);
    await page.goBack();
    await shows("after-the-election");
    await settled(page);
  } finally {
    await triOk("host", "start", leader);
    // The browser logs each request that the killed server has dropped.
    admin.failures.splice(
      0,
      Infinity,
      ...admin.failures.filter((text) => !/Failed to load resource|WebSocket/.test(text)),
    );
  }
  await settledStatus();
});
