import type { Any } from "../../../e2e/cluster.ts";
import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { type Browser, extract } from "../../browser.ts";

const PASSWORD = "correct-horse-battery";
const INSTALL_MS = 300_000;
const PAGE_SIZE = 100;

/** Calls the API as the editor's page does. */
async function api(browser: Browser, route: string, options: readonly string[] = [], input = ""): Promise<Any> {
  const nonce = ["--header", `X-WP-Nonce: ${browser.session.get("nonce")}`];
  return JSON.parse(await browser.request(`/?rest_route=/wp/v2/${route}`, [...nonce, ...options], input));
}

async function list(browser: Browser, route: string): Promise<Any[]> {
  const items: Any[] = [];
  for (;;) {
    const page = await api(browser, `${route}&orderby=id&order=asc&per_page=${PAGE_SIZE}&offset=${items.length}`);
    items.push(...page);
    if (page.length < PAGE_SIZE) return items;
  }
}

export const application: Application = {
  port: 8080,
  origin: "same machine",
  dataService: "db",
  goodRelease: ["wordpress:6.8", "wordpress:6.8-apache"],
  // The semicolon is missing. Apache keeps running, and responds with 500.
  badRelease: ["WORDPRESS_DB_HOST:", "WORDPRESS_CONFIG_EXTRA: define('WP_CACHE', true)\n      WORDPRESS_DB_HOST:"],
  startsWithinWait: true,

  async install(shell, browser) {
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(INSTALL_MS, "the installer", () => browser.request("/wp-admin/install.php"));
    const page = await browser.post("/wp-admin/install.php?step=2", {
      weblog_title: "Blog",
      user_name: "alice",
      admin_email: "alice@example.com",
      admin_password: PASSWORD,
      admin_password2: PASSWORD,
    });
    extract(page, /(Success!)/);
  },

  async logIn(browser) {
    const nonce = await browser.post("/wp-login.php", {
      log: "alice",
      pwd: PASSWORD,
      redirect_to: "/wp-admin/admin-ajax.php?action=rest-nonce",
    });
    browser.session.set("nonce", extract(nonce, /^(\w+)$/));
  },

  async write(browser, word) {
    await api(browser, "media", ["--form", `file=@-;filename=${word}.txt`], word);
    await api(browser, "posts", ["--data", `status=publish&title=${word}&content=${word}`]);
  },

  async read(browser) {
    const posts = await list(browser, "posts&_fields=content");
    const media = await list(browser, "media&_fields=source_url");
    return { posts: JSON.stringify(posts), files: await browser.download(media.map((file) => file.source_url)) };
  },
};
