/**
 * Goal: a person changes variables, secrets and domains in the browser, each by a release, and stops and starts services.
 * Method: each browser edits a project whose site shows its variables. axe checks each page and dialog, wide and narrow.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import type { Browser, Locator } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { BROWSERS, launchBrowser } from "../browser.ts";
import { type Any, ensureCluster, getJson, kubectl, leaveNamespace, livePods, triOk } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { eventually, must } from "../process.ts";
import { NARROW, type Tab, WIDE, logIn, overflows, violations } from "./tab.ts";

const SITE = `[ "$$MODE" != broken ] || { echo "unknown mode"; exit 1; }
echo -n "$$MODE $$LOGIN" >/tmp/index.html; exec httpd -f -p 8080 -h /tmp`;
const busybox = (script: string) => ({
  image: BUSYBOX_IMAGE,
  command: ["sh", "-c", script],
  stop_grace_period: "1s",
  deploy: { update_config: { monitor: "2s" } },
});

describe.each(BROWSERS)("in %s", (browserName) => {
  const name = `settings-${browserName}`;
  const port = 8_651 + BROWSERS.indexOf(browserName);
  const host = `${name}.localhost`;
  let browser: Browser;
  let tab: Tab;
  let folder: string;
  let url: string;

  beforeAll(async () => {
    url = `http://${(await ensureCluster()).nodes[0]!.address}:${port}/`;
    folder = mkdtempSync(join(tmpdir(), "tri-settings-"));
    const web = { ...busybox(SITE), ports: [`${port}:8080`], environment: { MODE: "calm" }, depends_on: ["db"] };
    const services = { web, db: busybox("sleep 3600"), worker: busybox("sleep 3600") };
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify({ name, services }));
    await triOk("apply", "-f", folder);
    browser = await launchBrowser(browserName);
    tab = await logIn(browser, (await triOk("ui", "--no-open")).trim());
    await open("settings");
  });

  // The browser logs the reads of missing objects, and refused writes.
  afterEach(() => expect(tab.failures.splice(0).filter((text) => !/status of 40[49] /.test(text))).toEqual([]));

  afterAll(async () => {
    await browser?.close();
    rmSync(folder, { recursive: true });
    await leaveNamespace(name);
  });

  const open = (section: string): Promise<void> => tab.open(`/projects/${name}/${name}/${section}`);
  const button = (text: string): Locator => tab.page.getByRole("button", { name: text, exact: true });
  const shows = (text: string | RegExp): Promise<void> => tab.page.getByText(text).first().waitFor();
  const serves = (text: string) =>
    eventually(`the site shows ${text}`, async () => expect(await fetchText(url)).toBe(text));
  const plan = (): Promise<string> => triOk("plan", "-f", folder);
  const running = async (): Promise<string[]> =>
    (await livePods("app.kubernetes.io/name", name))
      .map((pod: Any) => pod.metadata.labels["app.kubernetes.io/name"])
      .toSorted();

  async function check(): Promise<void> {
    for (const size of [NARROW, WIDE]) {
      await tab.page.setViewportSize(size);
      expect(await violations(tab.page)).toEqual([]);
      expect(await overflows(tab.page)).toEqual([]);
    }
  }

  async function fill(form: string, values: Record<string, string>): Promise<void> {
    await button(form).click();
    for (const [label, value] of Object.entries(values)) {
      const field = tab.page.getByRole("dialog").getByLabel(label, { exact: true });
      // In Firefox, React receives no change from `fill`.
      if (label !== "Service") await field.press("Control+a");
      await (label === "Service" ? field.selectOption(value) : field.pressSequentially(value));
    }
  }

  async function release(
    form: string,
    values: Record<string, string>,
    planned: string,
    verb = "Release",
  ): Promise<void> {
    await fill(form, values);
    await button("Show the plan").click();
    await tab.page.getByRole("dialog").getByText(planned).waitFor();
    await confirm(verb);
  }

  async function confirm(verb: string): Promise<void> {
    await tab.page.getByRole("dialog").getByRole("button", { name: verb, exact: true }).click();
    await tab.page.getByRole("dialog").waitFor({ state: "detached" });
  }

  it("releases a variable, leaves a stopped service alone, and tri plan shows the difference", async () => {
    await triOk("stop", "worker", "-n", name);
    await fill("Change MODE of web", { Value: "busy" });
    await check();
    await button("Show the plan").click();
    await shows("web: environment MODE changed");
    await check();
    await confirm("Release");
    await shows("Succeeded: revision 2");
    await serves("busy ");
    await eventually("the old pod is gone", async () => expect(await running()).toEqual(["db", "web"]));
    expect(await plan()).toContain("web: environment MODE changed, which undoes an edit in the web interface");
  });

  it("returns from a variable that fails, and does not offer it for a rollback", async () => {
    await release("Change MODE of web", { Value: "broken" }, "web: environment MODE changed");
    await shows(/^Rolled back: .*revision 2/);
    await shows("unknown mode");
    await serves("busy ");
    await open("releases");
    expect(await tab.page.getByRole("list", { name: "Releases" }).innerText()).toMatch(
      /Revision 2\s+good\s+automatic rollback to 2[^]*Revision 3\s+failed\s+edit in the web interface by admin.*\s+web: environment MODE changed\s+Revision 2/,
    );
    await check();
  });

  it("shows the failure and its rollback as one change, as tri history does", async () => {
    for (const page of [`/projects/${name}/${name}/timeline`, "/"]) {
      await tab.open(page);
      const row = tab.page.getByRole("listitem").filter({ hasText: `admin released revision 3 of ${name}` });
      expect(await row.innerText()).toMatch(/web: environment MODE changed\s+failed, rollback to 2/);
      expect(await tab.page.locator("main").innerText()).not.toMatch(/tri\.revision|env\[|rolled back to/);
      await check();
    }
    expect(await triOk("history", "-n", name)).toMatch(/web: environment MODE changed \(failed, rollback to 2\)\n$/);
  });

  it("stores a secret, passes it to a service, and never shows it", async () => {
    await open("settings");
    await release("Add a secret", { Name: "DB_KEY", Value: "first-value" }, "secret DB_KEY: new", "Store secret");
    await release(
      "Add a variable",
      { Service: "web", Name: "LOGIN", Value: "shop:${DB_KEY}" },
      "web: environment LOGIN added",
    );
    await shows("Succeeded: revision 4");
    await release("Change the secret DB_KEY", { Value: "second-value" }, "secret DB_KEY: changed");
    await shows("Succeeded: revision 5");
    await serves("busy shop:second-value");
    expect(await triOk("secret", "list", "-n", name)).toContain("DB_KEY");
    expect(await button("Remove the secret DB_KEY").getAttribute("aria-disabled")).toBe("true");
    expect(await tab.page.content()).not.toMatch(/first-value|second-value/);
  });

  it("serves a domain with HTTPS", async () => {
    await release("Add a domain", { Domain: host }, `web: hosts none -> ${host}`);
    await shows("Succeeded: revision 6");
    const address = new URL(url).hostname;
    await eventually("the domain responds", async () =>
      expect(
        await must("curl", ["-sk", "--noproxy", "*", "--resolve", `${host}:443:${address}`, `https://${host}/`]),
      ).toBe("busy shop:second-value"),
    );
    expect(
      JSON.parse(await kubectl("get", "ingress", "web", "-n", name, "-o", "json")).metadata.annotations[
        "kubernetes.io/tls-acme"
      ],
    ).toBe("true");
    await check();
  });

  it("overwrites no change that was made since the plan, and tri apply undoes the edits", async () => {
    await fill("Change MODE of web", { Value: "late" });
    await button("Show the plan").click();
    await shows("web: environment MODE changed");
    await triOk("apply", "-f", folder);
    await button("Release").click();
    await shows("The project has changed since this plan");
    await button("Cancel").click();
    await button("Show the plan").click();
    await shows("Since this form was opened, admin has released");
    await serves("calm ");
    expect(await plan()).toBe("No changes.\n");
  });

  it("does not overwrite a secret that was set meanwhile, and removes an unused one", async () => {
    await open("settings");
    await fill("Change the secret DB_KEY", { Value: "mine" });
    writeFileSync(join(folder, "value"), "theirs");
    await triOk("secret", "set", "DB_KEY", "--from-file", join(folder, "value"), "-n", name);
    await button("Show the plan").click();
    await button("Store secret").click();
    await shows("Another user has set DB_KEY");
    expect((await getJson("secret", "db-key", "-n", name)).data.DB_KEY).toBe(btoa("theirs"));
    await open("settings");
    await button("Remove the secret DB_KEY").click();
    await confirm("Remove secret");
    await shows("The project has no secrets.");
  });

  it("neither changes nor removes a secret that the proxy uses", async () => {
    writeFileSync(join(folder, "value"), "old");
    await triOk("secret", "set", "ORIGIN", "--from-file", join(folder, "value"), "-n", name);
    await kubectl("create", "ingress", "own", `--rule=own.${host}/=web:8080,tls=origin`, "-n", name);
    await open("settings");
    await fill("Change the secret ORIGIN", { Value: "no certificate" });
    await button("Show the plan").click();
    await shows("The proxy would use a new value of ORIGIN at once");
    await open("settings");
    await button("Remove the secret ORIGIN").click();
    await tab.page.getByRole("dialog").getByRole("button", { name: "Remove secret", exact: true }).click();
    await shows("The proxy uses ORIGIN for a domain");
    await kubectl("delete", "ingress", "own", "-n", name);
    await triOk("secret", "remove", "ORIGIN", "-n", name);
  });

  it("stops the project, and starts a service with its dependency", async () => {
    await tab.open(`/projects/${name}/${name}`);
    await button(`Stop all of ${name}`).click();
    await check();
    await confirm("Stop");
    expect((await getJson("pods", "-n", name)).items.filter((pod: Any) => pod.status.phase === "Running")).toEqual([]);
    await button("Start web").click();
    await confirm("Start");
    await serves("calm ");
    expect(await running()).toEqual(["db", "web"]);
    await check();
    await button(`Start all of ${name}`).click();
    await confirm("Start");
    await eventually("the worker runs", async () => expect(await running()).toContain("worker"));
  });
});
