import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { AxeResults } from "axe-core";
import type { Browser, Page } from "playwright-core";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** A logged-in tab of the web interface. */
export interface Tab {
  readonly page: Page;
  /** Errors of scripts, violations of the content security policy, failed requests, and requests to other sites. */
  readonly failures: string[];
  /** Loads a page, such as `/projects`, and waits until it has its data. */
  open(path: string): Promise<void>;
}

export const WIDE = { width: 1360, height: 860 };
export const NARROW = { width: 390, height: 844 };

/** Follows a link of `tri ui` in a browser profile of its own. */
export async function logIn(browser: Browser, link: string): Promise<Tab> {
  const { origin } = new URL(link);
  const context = await browser.newContext({
    ignoreHTTPSErrors: true,
    viewport: WIDE,
    locale: "en-GB",
    reducedMotion: "reduce",
  });
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  const failures: string[] = [];
  page.on("pageerror", (error) => failures.push(error.message));
  page.on(
    "console",
    (message) => void (message.type() === "error" && failures.push(`${message.text()} ${message.location().url}`)),
  );
  page.on("request", (request) => void (new URL(request.url()).origin !== origin && failures.push(request.url())));
  await page.goto(link);
  await page.getByRole("heading", { name: "Overview" }).waitFor();
  return {
    page,
    failures,
    async open(path) {
      await page.goto(`${origin}/ui${path}`);
      await settled(page);
    },
  };
}

export async function settled(page: Page): Promise<void> {
  await page.locator("h1").waitFor();
  await page.getByRole("status", { name: "Connection" }).getByText("Live").waitFor();
  await page.locator(".loading").first().waitFor({ state: "detached" });
}

/** Returns the findings of axe. */
export async function violations(on: Page): Promise<string[]> {
  await on.evaluate(AXE);
  const { violations: found, passes } = (await on.evaluate("axe.run()")) as AxeResults;
  if (!passes.some(({ id }) => id === "color-contrast")) return [`${on.url()}: axe has checked no contrast`];
  return found.flatMap(({ id, nodes }) =>
    nodes.slice(0, 2).map(({ html, failureSummary }) => `${on.url()} ${id}: ${html.slice(0, 150)} ${failureSummary}`),
  );
}

/** Returns the parts that are wider than their container, and the buttons and statuses that are cut off. */
export async function overflows(page: Page): Promise<string[]> {
  const found: string[] = await page.evaluate(`[
    ...[...document.querySelectorAll("html, .modal, .card, td:has(.button, .status)")].filter(
      (one) => one.scrollWidth > one.clientWidth + 1,
    ),
    ...[...document.querySelectorAll(".modal")].filter((one) => one.getBoundingClientRect().bottom > innerHeight),
  ].map((one) => one.outerHTML.slice(0, 200))`);
  return found.map((html) => `${page.url()} overflows: ${html}`);
}
