import type { Any } from "../../../e2e/cluster.ts";
import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { type Browser, HOST } from "../../browser.ts";

const USER = "ada";
const PASSWORD = "seven-oars-at-dawn";

function authorization(browser: Browser): string[] {
  return ["--oauth2-bearer", browser.session.get("token")!];
}

async function call(browser: Browser, path: string, options: readonly string[] = []): Promise<Any> {
  return JSON.parse(await browser.request(`/_matrix/${path}`, [...authorization(browser), ...options]));
}

/** Each write is a message in a room, with an uploaded file. */
export const application: Application = {
  port: 8008,
  origin: "same machine",
  dataService: "db",
  replicated: "messages",
  goodRelease: ["synapse:latest", "synapse:v1"],
  badRelease: ["/data/homeserver.yaml", "/data/homeserver.yml"],

  async install(shell, browser) {
    await shell.ok(
      `docker compose run --rm -e SYNAPSE_SERVER_NAME=${HOST} -e SYNAPSE_REPORT_STATS=no synapse generate`,
    );
    await shell.ok("cat settings.yaml >>files/homeserver.yaml; docker compose up --detach --quiet-pull");
    await within(600_000, "Synapse", () => browser.request("/health"));
    const account = `--user ${USER} --password ${PASSWORD} --admin`;
    await shell.ok(`docker compose exec synapse synapse_register_new_matrix_user -c /data/homeserver.yaml ${account}`);
    await this.logIn(browser);
    await call(browser, "client/v3/createRoom", ["--json", JSON.stringify({ name: "Logbook" })]);
  },

  async logIn(browser) {
    const login = { type: "m.login.password", identifier: { type: "m.id.user", user: USER }, password: PASSWORD };
    const response = await browser.request("/_matrix/client/v3/login", ["--json", JSON.stringify(login)]);
    browser.session.set("token", JSON.parse(response).access_token);
    const [room] = (await call(browser, "client/v3/joined_rooms")).joined_rooms;
    browser.session.set("room", `client/v3/rooms/${room}`);
  },

  async write(browser, word) {
    const file = await call(browser, "media/v3/upload", ["--header", "Content-Type: text/plain", "--data", word]);
    const message = JSON.stringify({ msgtype: "m.file", body: word, url: file.content_uri });
    const path = `${browser.session.get("room")}/send/m.room.message/${word}`;
    await call(browser, path, ["--request", "PUT", "--json", message]);
  },

  async read(browser) {
    const path = `${browser.session.get("room")}/messages?dir=b&limit=1000`;
    let page = await call(browser, path);
    const events: Any[] = page.chunk;
    while (page.end !== undefined) {
      page = await call(browser, `${path}&from=${page.end}`);
      events.push(...page.chunk);
    }
    const messages = events.filter(({ type }) => type === "m.room.message").map(({ content }) => content);
    const files = messages.map(({ url }) => url.replace("mxc://", "/_matrix/client/v1/media/download/"));
    return {
      messages: messages.map(({ body }) => body).join(),
      media: await browser.download(files, authorization(browser)),
    };
  },
};
