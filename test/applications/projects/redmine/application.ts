import type { Any } from "../../../e2e/cluster.ts";
import { expectThat, within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { type Browser, extract } from "../../browser.ts";

const PASSWORD = "correct-horse-battery";
const INSTALL_MS = 420_000;
const PAGE_SIZE = 100;
const TOKEN = /name="csrf-token" content="(.+?)"/;

/** Submits a form with the token of the previous page. */
async function submit(browser: Browser, path: string, fields: Record<string, string>): Promise<string> {
  const page = await browser.post(path, { ...fields, authenticity_token: browser.session.get("token")! });
  browser.session.set("token", extract(page, TOKEN));
  return page;
}

async function logIn(browser: Browser, password = PASSWORD): Promise<void> {
  browser.session.set("token", extract(await browser.request("/login"), TOKEN));
  extract(await submit(browser, "/login", { username: "admin", password }), /(Logged in as)/);
}

async function listIssues(browser: Browser): Promise<Any[]> {
  const all: Any[] = [];
  for (;;) {
    const path = `/issues.json?include=attachments&sort=id&limit=${PAGE_SIZE}&offset=${all.length}`;
    const { issues } = JSON.parse(await browser.request(path, ["--user", `admin:${PASSWORD}`]));
    all.push(...issues);
    if (issues.length < PAGE_SIZE) return all;
  }
}

export const application: Application = {
  port: 8080,
  origin: "ssh",
  dataService: "redmine",
  goodRelease: ["redmine:6.0", "redmine:6.0-trixie"],
  // The migration fails once Rails has loaded.
  badRelease: ["REDMINE_DB_PASSWORD: root-password", "REDMINE_DB_PASSWORD: wrong-password"],

  async install(shell, browser) {
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(INSTALL_MS, "the first login", () => logIn(browser, "admin"));
    await submit(browser, "/my/password", {
      password: "admin",
      new_password: PASSWORD,
      new_password_confirmation: PASSWORD,
    });
    await submit(browser, "/admin/default_configuration", { lang: "en" });
    await submit(browser, "/settings/edit", { "settings[rest_api_enabled]": "1" });
    await submit(browser, "/projects", { "project[name]": "Notes", "project[identifier]": "notes" });
  },

  logIn,

  async write(browser, word) {
    const options = [
      ["--form", `authenticity_token=${browser.session.get("token")}`],
      ["--form", `issue[subject]=${word}`],
      ["--form", `attachments[1][file]=@-;filename=${word}.txt`],
      ["--no-location", "--write-out", "%{redirect_url}"],
    ].flat();
    const response = await browser.request("/projects/notes/issues", options, word);
    expectThat(/\/issues\/\d+$/.test(response), response);
  },

  async read(browser) {
    const issues = await listIssues(browser);
    return {
      issues: issues.map(({ subject }) => subject).join(),
      files: await browser.download(issues.flatMap(({ attachments }) => attachments).map((file) => file.content_url)),
    };
  },
};
