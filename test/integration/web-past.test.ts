/**
 * Goal: the page alone leads to the path, the stack trace and the commit of a fault three days ago. It
 * also shows a rush that is under way.
 * Method: Chromium and an apiserver without nodes. The test serves the records of nodes, since it cannot wait for days.
 * With SCREENSHOTS=FOLDER, it saves a picture of each step.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { formatTime } from "@trireme/api";
import { LOGIN_CODES_PATH, NAME_LABEL, PART_OF_LABEL } from "@trireme/contracts";
import {
  LOGS_PATH,
  type LogLine,
  type LogPage,
  type NodeQuery,
  TRAFFIC_PATH,
  type TrafficHistory,
  USAGE_PATH,
} from "@trireme/history";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { buildUi } from "../../deploy/bundles/ui.ts";
import { gridOf, parseQuery } from "../../services/apiserver/src/http/records/parse-query.ts";
import { type ServerFixture, sendTo, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import { launchBrowser } from "../e2e/browser.ts";
import { NARROW, type Tab, WIDE, logIn, overflows, violations } from "../e2e/web/tab.ts";
import { BLOG, createBlog, rushRecords } from "./web-rush.ts";

const HOUR = 3_600_000;
/** In the middle of a chart of seven days. */
const FAULT = Math.round(Date.now() / HOUR - 84) * HOUR + 60_000;
const PROJECT = "/projects/shop/shop";

function lineAt(afterMs: number, text: string): LogLine {
  const time = new Date(FAULT + afterMs).toISOString().replace("Z", "000000Z");
  return { time, pod: "web-1", container: "web", stream: "stdout", text };
}

const LINES = [
  lineAt(0, "TypeError: total is undefined"),
  lineAt(1, "    at checkout (/app/cart.js:42:7)"),
  { ...lineAt(2, "failed request: POST /checkout 500 12ms"), pod: "web.ingress", container: "requests" },
  ...Array.from({ length: 2003 }, (_, n) => lineAt(500 * (n + 1), JSON.stringify({ level: 30, msg: "served", n }))),
];

function logsOf({ since = 0, until = Infinity, include = "", limit, container }: NodeQuery): LogPage {
  const lines = LINES.filter(({ time }) => Date.parse(time) >= since && Date.parse(time) <= until).filter(
    (line) => line.text.includes(include) && line.container === (container ?? line.container),
  );
  const pods = [{ name: "web-1", node: "node1", removedAt: FAULT + HOUR }];
  return { lines: lines.slice(-limit), pods, truncated: lines.length > limit, problems: [] };
}

function trafficOf(query: NodeQuery): TrafficHistory {
  const { start, stepMs, steps } = gridOf(query, Date.now());
  const errorsPerSecond = Array.from({ length: steps }, (_, at) => Number(at === Math.floor((FAULT - start) / stepMs)));
  const steady = errorsPerSecond.map(() => 5);
  const series = [
    {
      name: "web",
      errorsPerSecond,
      requestsPerSecond: steady,
      latencyMs: steady,
      arrivalsPerSecond: steady,
      p95Ms: steady,
    },
  ];
  return { start, stepMs, series, problems: [] };
}

const uiDir = mkdtempSync(join(tmpdir(), "trireme-ui-"));
let server: ServerFixture;
let browser: Browser;
let tab: Tab;
let page: Page;

async function write(path: string, body?: object, method = "POST") {
  const { json, status, text } = await sendTo(server.dir, server.ports.rest, path, { method, body });
  expect(status, text).toBeLessThan(300);
  return json;
}

async function createProject(): Promise<void> {
  const labels = { [PART_OF_LABEL]: "shop", [NAME_LABEL]: "web" };
  const metadata = { name: "web", labels };
  const template = { metadata: { labels }, spec: { containers: [{ name: "web", image: "web" }] } };
  await write("/api/v1/namespaces", { metadata: { name: "shop" } });
  await write("/api/v1/namespaces/shop/services", { metadata, spec: { selector: labels, ports: [{ port: 80 }] } });
  const spec = { selector: { matchLabels: labels }, template };
  await write("/apis/apps/v1/namespaces/shop/deployments", { metadata, spec });
  const projects = "/apis/trireme.dev/v1/namespaces/shop/projects";
  const project = await write(projects, { metadata: { name: "shop" }, spec: {} });
  const revisions = ["aaaaaaa", "bad0bad", "ccccccc"].map((commit, at) => {
    return { revision: at + 1, commit, time: formatTime(FAULT + (24 * at - 28) * HOUR), outcome: "good" };
  });
  await write(`${projects}/shop/status`, { ...project, status: { revisions } }, "PUT");
}

beforeAll(async () => {
  await buildUi(uiDir);
  server = await startServer(undefined, undefined, undefined, { uiDir });
  await createProject();
  browser = await launchBrowser();
  const { code } = await write(LOGIN_CODES_PATH);
  tab = await logIn(browser, `https://127.0.0.1:${server.ports.rest}/ui/login#code=${String(code)}`);
  ({ page } = tab);
  page.setDefaultTimeout(20_000);
  for (const [path, respond] of Object.entries({ [LOGS_PATH]: logsOf, [TRAFFIC_PATH]: trafficOf })) {
    await page.route(
      ({ pathname }) => pathname === path,
      (route) => {
        const query = parseQuery(new URL(route.request().url()).searchParams, { default: 1000, max: 10_000 });
        return route.fulfill({ json: respond(query) });
      },
    );
  }
});

afterEach(() => expect(tab.failures.splice(0)).toEqual([]));

afterAll(async () => {
  await browser?.close();
  await server?.stop();
  rmSync(uiDir, { recursive: true });
});

async function checkLayout(step: string): Promise<void> {
  const folder = process.env["SCREENSHOTS"];
  for (const size of [NARROW, WIDE]) {
    await page.setViewportSize(size);
    await expect.poll(() => overflows(page), { timeout: 10_000 }).toEqual([]);
    if (folder) await page.screenshot({ path: join(folder, `${step}-${size.width}.png`), fullPage: true });
  }
  expect(await violations(page)).toEqual([]);
}

const press = (name: string): Promise<void> => page.getByRole("button", { name }).click();

it("leads from a spike to the path, the stack trace and the commit", async () => {
  await tab.open(`${PROJECT}/usage`);
  await page.getByRole("radio", { name: "7d" }).click();
  await page.getByRole("list", { name: "Releases of this time" }).getByText("aaaaaaa").waitFor();
  await checkLayout("charts");
  await page.getByRole("img", { name: "Failures" }).locator(".u-over").click();
  await page.getByText("POST /checkout").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("cart.js:42").waitFor();
  expect(await dialog.getByRole("listitem").allInnerTexts()).toEqual([expect.stringContaining("Revision 2 bad0bad")]);
  await checkLayout("context");
});

it("shows older lines, and the context of a match", async () => {
  await tab.open(`${PROJECT}/logs?since=7d`);
  await page.getByText("INFO served n=2002").waitFor();
  await checkLayout("logs");
  await press("Older lines");
  await page.getByText("cart.js:42").waitFor();
  await page.getByRole("searchbox").fill("TypeError");
  await page.getByText("cart.js:42").waitFor({ state: "detached" });
  await page.getByRole("region", { name: "Log lines" }).getByRole("button").press("Enter");
  await page.getByRole("dialog").getByText("cart.js:42").waitFor();
});

it("shows the alerts of a range, and keeps the range on the next tab", async () => {
  await write("/api/v1/namespaces/shop/events", {
    metadata: { name: "alert" },
    involvedObject: { apiVersion: "trireme.dev/v1", kind: "HealthReport", namespace: "shop", name: "shop" },
    type: "Warning",
    reason: "ApplicationDown",
    message: "shop is down",
  });
  await tab.open(`${PROJECT}/timeline`);
  await page.getByText("Alert: shop is down").waitFor();
  await checkLayout("timeline");
  await press("Go to a time");
  await page.getByLabel("From").fill(formatTime(FAULT - 24 * HOUR).slice(0, 16));
  await page.getByLabel("Until").fill(formatTime(FAULT + 24 * HOUR).slice(0, 16));
  await checkLayout("range");
  await press("Show");
  await page.getByText("Nothing has happened in this period.").waitFor();
  await page.getByRole("link", { name: "Logs", exact: true }).click();
  await page.getByText("INFO served n=2002").waitFor();
});

describe("a rush", () => {
  const project = `/projects/${BLOG}/${BLOG}`;
  let hasOldNodes = false;
  const cellsOf = (service: string): Promise<string[]> =>
    page.getByRole("table", { name: "Services" }).getByRole("row", { name: service }).getByRole("cell").allInnerTexts();
  const legendOf = (chart: string): Promise<string[]> =>
    page.getByRole("img", { name: chart }).locator(".u-series:not(:first-child)").allTextContents();
  const poll = (read: () => Promise<string[]>) => expect.poll(read, { timeout: 20_000 });

  beforeAll(async () => {
    await createBlog(write);
    // The page ignores HealthReports while the controllers have no leader.
    await page.route("**/componentstatuses/controller-manager", (route) => route.fulfill({ json: {} }));
    await page.route(
      ({ pathname, searchParams }) =>
        [TRAFFIC_PATH, USAGE_PATH].includes(pathname) && searchParams.get("namespace") === BLOG,
      (route) => route.fulfill({ json: rushRecords(new URL(route.request().url()), hasOldNodes) }),
    );
  });

  it("leads the summary, in a row and in a chart", async () => {
    await tab.open(project);
    const replicas = "4 of 2 to 4 replicas\n18 of 7 requests/s each\nNeeds more than its maximum";
    await poll(() => cellsOf("backend")).toEqual([
      "backend",
      "Down",
      "70/s",
      "43%",
      "9.5 s",
      replicas,
      expect.anything(),
    ]);
    await poll(() => legendOf("Traffic and replicas of backend")).toEqual(["Arrivals70/s", "Answers40/s", "Replicas4"]);
    await page.getByRole("button", { name: "Revision 2" }).focus();
    await page.keyboard.press("Shift+Tab");
    await page.keyboard.press("Tab");
    await page.locator(".tooltip").getByText("Cache the feed").waitFor();
    await checkLayout("rush");
    await page.emulateMedia({ colorScheme: "dark" });
    await page.getByLabel("Chart of").selectOption("frontend");
    await poll(() => legendOf("Traffic and replicas of frontend")).toEqual(["Arrivals3/s", "Answers3/s", "Replicas1"]);
    await checkLayout("rush-dark");
    await page.emulateMedia({ colorScheme: "light" });
  });

  it("is not contradicted by ready replicas on the overview", async () => {
    await tab.open("/");
    const row = page.getByRole("row", { name: BLOG });
    await row.getByText("Affects backend").waitFor();
    expect(await row.locator(".shape.ok").count()).toBe(0);
    expect(await page.locator(".health").innerText()).not.toContain("replicas");
    await checkLayout("rush-overview");
  });

  it("has a line for each service that ran, and none for a pod", async () => {
    await tab.open(`${project}/usage`);
    await poll(() => legendOf("Memory")).toEqual(["backend256 MiB", "frontend64 MiB", "db64 MiB"]);
    await checkLayout("rush-usage");
    await page.getByLabel("Service").selectOption("backend");
    await poll(() => legendOf("Memory")).toEqual(["highest replica64 MiB", "mean of replicas64 MiB"]);
  });

  it("has its scaling on the timeline", async () => {
    await tab.open(`${project}/timeline`);
    await page.getByText("The autoscaler scaled backend").waitFor();
    await checkLayout("rush-timeline");
  });

  it("gets more replicas by a higher minimum, which the autoscaler does not undo", async () => {
    await tab.open(project);
    await press("Scale backend");
    await page.getByText("This sets the minimum").waitFor();
    await page.getByRole("spinbutton", { name: "Replicas" }).fill("6");
    await page.keyboard.press("Enter");
    await page.getByText("4 of 6 replicas").waitFor();
  });

  it("shows the finished requests of nodes that count no arrivals", async () => {
    hasOldNodes = true;
    await tab.open(project);
    await poll(async () => (await cellsOf("backend")).slice(2, 5)).toEqual(["70/s", "43%", "–"]);
  });
});
