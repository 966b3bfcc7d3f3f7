import type { Any } from "../../../e2e/cluster.ts";
import { expectThat, within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import type { Browser } from "../../browser.ts";

const PASSWORD = "correct-horse-battery";
const INSTALL_MS = 300_000;
const API = "/api.php?format=json";
const SETTINGS = `$wgEnableUploads = true;
$wgFileExtensions[] = 'txt';
# The installer keeps sessions in APCu, so each new container would log the visitor out, also under Docker.
$wgSessionCacheType = CACHE_DB;
# The default of 3 s ends before the database has moved.
$wgDBservers = [[
  'type' => $wgDBtype, 'host' => $wgDBserver, 'dbname' => $wgDBname, 'user' => $wgDBuser, 'password' => $wgDBpassword,
  'load' => 1, 'connectTimeout' => 30,
]];
`;

async function query(browser: Browser, parameters: string): Promise<Any> {
  return JSON.parse(await browser.request(`${API}&action=query&${parameters}`)).query;
}

export const application: Application = {
  port: 8080,
  origin: "same machine",
  dataService: "database",
  goodRelease: ["mediawiki:1.43", "mediawiki:lts"],
  // The database exits because of the misspelled option.
  badRelease: ["image: mariadb:11.8", "image: mariadb:11.8\n    command: --max-conections=500"],
  startsWithinWait: true,

  async install(shell, browser) {
    // The installer creates LocalSettings.php, so the first start is without its mount.
    await shell.ok("grep -v LocalSettings compose.yaml | docker compose --file - up --detach --quiet-pull");
    await within(INSTALL_MS, "the database", () => shell.ok("sleep 2; docker compose logs | grep 'port: 3306'"));
    await shell.ok(`docker compose exec mediawiki php maintenance/run.php install --confpath /tmp \\
      --dbserver database --dbname wiki --dbuser wiki --dbpass wiki-password \\
      --server ${browser.origin} --scriptpath '' --pass ${PASSWORD} Wiki Alice`);
    await shell.ok("docker compose cp mediawiki:/tmp/LocalSettings.php .");
    await shell.ok("cat >>LocalSettings.php", { input: SETTINGS });
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(INSTALL_MS, "the main page", () => browser.request("/"));
  },

  async logIn(browser) {
    const response = await browser.post(`${API}&action=clientlogin`, {
      username: "Alice",
      password: PASSWORD,
      loginreturnurl: browser.origin,
      logintoken: (await query(browser, "meta=tokens&type=login")).tokens.logintoken,
    });
    expectThat(JSON.parse(response).clientlogin?.status === "PASS", response);
    browser.session.set("token", (await query(browser, "meta=tokens")).tokens.csrftoken);
  },

  /** An upload also creates a page. */
  async write(browser, word) {
    const form = ["--form-string", `token=${browser.session.get("token")}`, "--form", `file=@-;filename=${word}.txt`];
    const response = await browser.request(`${API}&action=upload&filename=File-${word}.txt`, form, word);
    expectThat(JSON.parse(response).upload?.result === "Success", response);
  },

  /** An administrator's lists have up to 5,000 items. */
  async read(browser) {
    const lists = await query(browser, "list=allpages|allimages&apnamespace=6&aplimit=max&ailimit=max");
    return {
      pages: JSON.stringify(lists.allpages),
      files: await browser.download(lists.allimages.map(({ url }: Any) => url)),
    };
  },
};
