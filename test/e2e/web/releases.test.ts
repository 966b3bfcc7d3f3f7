/**
 * Goal: the page only requests a release, and gets the same one as the command line. Method: Chromium deploys versions
 * of one project, in order, while its site receives 100 requests per second.
 */
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import type { Browser, Locator } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from "vitest";
import { launchBrowser } from "../browser.ts";
import { type Any, ensureCluster, getJson, kubectl, leaveNamespace, triOk } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { BUSYBOX_RATES, expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { eventually } from "../process.ts";
import { type Tab, logIn } from "./tab.ts";

const NAME = "page-releases";
const PORT = 8_641;
const RELEASES = `/projects/${NAME}/${NAME}/releases`;

const busybox = (script: string) => ({ image: BUSYBOX_IMAGE, command: ["sh", "-c", script], stop_grace_period: "1s" });
const site = (script: string) => ({ ...busybox(script), ports: [`${PORT}:8080`] });
const serving = (text: string) => site(`echo -n ${text} >/tmp/index.html; exec httpd -f -p 8080 -h /tmp`);
const worker = { ...busybox("sleep 3600"), volumes: ["data:/data"] };

let browser: Browser;
let tab: Tab;
let url: string;

beforeAll(async () => {
  url = `http://${(await ensureCluster()).nodes[0]!.address}:${PORT}/`;
  browser = await launchBrowser();
});

beforeEach(async () => {
  tab = await logIn(browser, (await triOk("ui", "--no-open")).trim());
});

afterEach(async () => {
  await tab.page.context().close();
  // The browser logs the reads of missing objects, and the create of a version that is already stored.
  expect(tab.failures.filter((text) => !/status of (404 .*\/namespaces\/|409 .*\/secrets\?)/.test(text))).toEqual([]);
});

afterAll(async () => {
  await browser?.close();
  await leaveNamespace(NAME);
});

const button = (name: string): Locator => tab.page.getByRole("button", { name, exact: true });
const shows = (text: string | RegExp): Promise<void> => tab.page.getByText(text).first().waitFor();
const readStatus = async (): Promise<Any> => (await getJson("project", NAME, "-n", NAME)).status;
const members = async (): Promise<string[]> =>
  (await getJson("deployments,statefulsets,pvc", "-n", NAME)).items.map((one: Any) => one.metadata.name).toSorted();

async function deploy(file: object, { removesOrphans = false } = {}): Promise<void> {
  await tab.open("/deploy");
  await tab.page.getByRole("textbox", { name: "Compose file" }).fill(JSON.stringify({ name: NAME, ...file }));
  await tab.page.getByLabel("Remove the services").setChecked(removesOrphans);
  await button("Show the plan").click();
  await button("Deploy").click();
  await tab.page.getByRole("heading", { name: NAME, exact: true }).waitFor();
}

it("rolls back a release that crashes after the page is closed, and loses no request", async () => {
  await deploy({ services: { web: serving("one"), worker }, volumes: { data: {} } });
  await shows("Succeeded: revision 1");
  await eventually("the site responds", () => fetchText(url));
  const load = startLoad(url, BUSYBOX_RATES);
  // Until it crashes, it would respond with 404.
  await deploy({ services: { web: site("httpd -p 8080 -h /tmp; sleep 3; exit 1"), worker }, volumes: { data: {} } });
  await tab.page.close();
  expect((await readStatus()).phase, "the page was closed before the verdict").not.toMatch(/^Roll/);
  await kubectl("wait", "project", NAME, "-n", NAME, "--for=jsonpath={.status.phase}=RolledBack", "--timeout=120s");
  expectNoneFailed(sumOf([await load.stop()]), 100);
  expect(await fetchText(url)).toBe("one");
});

it("shows the releases, and why the latest has failed", async () => {
  await tab.open(RELEASES);
  await shows("was rolled back to revision 1");
  await shows("code 1");
  expect(await tab.page.getByRole("list", { name: "Releases" }).innerText()).toMatch(
    /1\s+good\s+automatic rollback to 1[^]*2\s+failed\s+web interface by admin.*\s+web: command changed[^]*1\s+good/,
  );
});

it("removes a service that the file does not name only on request, and keeps its volume", async () => {
  await deploy({ services: { web: serving("two") } });
  await shows("Succeeded: revision 3");
  expect(await members()).toEqual(["data", "web", "worker"]);
  await deploy({ services: { web: serving("two") } }, { removesOrphans: true });
  await shows("Succeeded: revision 4");
  await eventually("the worker is gone", async () => expect(await members()).toEqual(["data", "web"]));
});

it("rolls back the whole project", async () => {
  await tab.open(RELEASES);
  await button(`Roll back ${NAME} to revision 1`).click();
  await tab.page.getByText("Create StatefulSet worker").waitFor({ state: "attached" });
  await button("Roll back").click();
  await shows("Succeeded: revision 1");
  expect(await members()).toEqual(["data", "web", "worker"]);
  await eventually("the first page is back", async () => expect(await fetchText(url)).toBe("one"));
});

it("refuses a rollback that would start a service without its data", async () => {
  await deploy({ services: { web: serving("one") } }, { removesOrphans: true });
  await shows("Succeeded: revision 5");
  await kubectl("delete", "pvc", "data", "-n", NAME);
  await tab.open(RELEASES);
  await button(`Roll back ${NAME} to revision 1`).click();
  await shows("/data of worker would start empty");
  expect(await button("Roll back").getAttribute("aria-disabled")).toBe("true");
});
