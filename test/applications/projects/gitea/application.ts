import { randomUUID } from "node:crypto";
import type { Any } from "../../../e2e/cluster.ts";
import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { type Browser, extract } from "../../browser.ts";

const PASSWORD = "correct-horse-battery";
const INSTALL_MS = 300_000;
const PAGE_SIZE = 50;
const ISSUES = "repos/alice/notes/issues";

async function api(browser: Browser, path: string, options: readonly string[] = [], input = ""): Promise<Any> {
  const token = ["--header", `Authorization: token ${browser.session.get("token")}`];
  return JSON.parse(await browser.request(`/api/v1/${path}`, [...token, ...options], input));
}

/** Also creates a token, since the API accepts no cookie. */
async function logIn(browser: Browser): Promise<void> {
  extract(await browser.post("/user/login", { user_name: "alice", password: PASSWORD }), /(Signed in as)/);
  const options = ["--user", `alice:${PASSWORD}`, "--json", JSON.stringify({ name: randomUUID(), scopes: ["all"] })];
  browser.session.set("token", JSON.parse(await browser.request("/api/v1/users/alice/tokens", options)).sha1);
}

/** The newest issue is first, so a concurrent write repeats an issue and skips none. */
async function listIssues(browser: Browser): Promise<Any[]> {
  const all: Any[] = [];
  for (let page = 1; ; page++) {
    const issues = await api(browser, `${ISSUES}?limit=${PAGE_SIZE}&page=${page}`);
    all.push(...issues);
    if (issues.length < PAGE_SIZE) return all;
  }
}

export const application: Application = {
  port: 3000,
  origin: "ssh",
  dataService: "db",
  goodRelease: ["gitea:1.25.4", "gitea:1.25.5"],
  // Gitea retries for half a minute while sshd listens. Then the container exits with 0.
  badRelease: ["HOST=db:5432", "HOST=postgres:5432"],
  startsWithinWait: true,

  async install(shell, browser) {
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(INSTALL_MS, "the database", () => shell.ok("sleep 2; docker compose exec db pg_isready --host db"));
    const form = await within(INSTALL_MS, "the installer", () => browser.request("/"));
    const defaults = [...form.matchAll(/<input [^>]*name="(\w+)"[^>]* value="(.*?)"/g)].map((match) => match.slice(1));
    await browser.post("/", {
      ...Object.fromEntries(defaults),
      app_url: browser.origin,
      admin_name: "alice",
      admin_email: "alice@example.com",
      admin_passwd: PASSWORD,
      admin_confirm_passwd: PASSWORD,
    });
    await within(INSTALL_MS, "the first login", () => logIn(browser));
    await api(browser, "user/repos", ["--json", JSON.stringify({ name: "notes", private: true, auto_init: true })]);
  },

  logIn,

  async write(browser, word) {
    const { number } = await api(browser, ISSUES, ["--json", JSON.stringify({ title: word })]);
    await api(browser, `${ISSUES}/${number}/assets`, ["--form", `attachment=@-;filename=${word}.txt`], word);
  },

  async read(browser) {
    // Fails unless git can read the repository.
    await browser.request("/alice/notes/raw/branch/main/README.md");
    const issues = await listIssues(browser);
    return {
      issues: issues.map(({ title }) => title).join(),
      files: await browser.download(issues.flatMap(({ assets }) => assets).map(({ uuid }) => `/attachments/${uuid}`)),
    };
  },
};
