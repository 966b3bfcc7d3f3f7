import type { Any } from "../../../e2e/cluster.ts";
import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import type { Browser } from "../../browser.ts";

const OWNER = { name: "Ada", email: "ada@site.example", password: "seven-oars-at-dawn" };

function call(browser: Browser, path: string, options: readonly string[] = [], input = ""): Promise<string> {
  return browser.request(`/ghost/api/admin/${path}`, ["--header", `Origin: ${browser.origin}`, ...options], input);
}

/** Each write is a post, whose excerpt is the address of an uploaded file. */
export const application: Application = {
  port: 8080,
  origin: "same machine",
  dataService: "db",
  goodRelease: ["image: ghost:6.65", "image: ghost:6.65.0"],
  badRelease: ["database__connection__host: db", "database__connection__host: mysql"],

  async install(shell, browser) {
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(600_000, "Ghost's setup", () => call(browser, "authentication/setup/"));
    const setup = [{ ...OWNER, blogTitle: "Logbook" }];
    await call(browser, "authentication/setup/", ["--json", JSON.stringify({ setup })]);
  },

  async logIn(browser) {
    await call(browser, "session/", ["--json", JSON.stringify({ username: OWNER.email, password: OWNER.password })]);
  },

  async write(browser, word) {
    const upload = await call(browser, "files/upload/", ["--form", `file=@-;filename=${word}.txt`], word);
    const posts = [{ title: word, custom_excerpt: JSON.parse(upload).files[0].url }];
    await call(browser, "posts/", ["--json", JSON.stringify({ posts })]);
  },

  async read(browser) {
    const posts: Any[] = [];
    for (let page: number | null = 1; page !== null;) {
      const query = `filter=status:draft&fields=title,custom_excerpt&order=title+asc&limit=100&page=${page}`;
      const list: Any = JSON.parse(await call(browser, `posts/?${query}`));
      posts.push(...list.posts);
      page = list.meta.pagination.next;
    }
    return {
      posts: posts.map(({ title }) => title).join(),
      files: await browser.download(posts.map((post) => post.custom_excerpt)),
    };
  },
};
