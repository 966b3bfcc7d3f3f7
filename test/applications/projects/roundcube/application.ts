import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { HOST, extract } from "../../browser.ts";

const ADDRESS = `ada@${HOST}`;
const PASSWORD = "seven-oars-at-dawn";
const IMAP = `imap://${HOST}/`;
const IMAP_LOGIN = ["--user", `${ADDRESS}:${PASSWORD}`];
const TOKEN = /"request_token":"(\w+)"/;

/** Each write is a contact in SQLite, and a mail through Postfix's queue. The mails are read on the port of IMAP. */
export const application: Application = {
  port: 80,
  origin: "ssh",
  dataService: "mailserver",
  goodRelease: ["roundcubemail:1.6.x-fpm", "roundcubemail:latest-fpm"],
  badRelease: ["roundcubemail:9000", "roundcubemail:80"],
  startsWithinWait: true,
  movesBeforeDrains: "mailserver",

  async install(shell, browser) {
    await shell.ok(`docker compose run --rm mailserver setup email add ${ADDRESS} ${PASSWORD}`);
    await shell.ok("docker compose up --detach --quiet-pull");
    await within(120_000, "Roundcube", () => this.logIn(browser));
  },

  async logIn(browser) {
    const form = { _token: extract(await browser.request("/"), TOKEN), _user: ADDRESS, _pass: PASSWORD };
    const page = await browser.post("/?_task=login&_action=login", form);
    extract(page, /"task":"(mail)"/);
    browser.session.set("token", extract(page, TOKEN));
  },

  async write(browser, word) {
    const form = { _token: browser.session.get("token")!, _framed: "1" };
    const contact = { ...form, _source: "0", _name: word, "_email[]": `${word}@${HOST}` };
    extract(await browser.post("/?_task=addressbook&_action=save", contact), /(Successfully saved)/);
    const draft = extract(await browser.request("/?_task=mail&_action=compose"), /"compose_id":"(\w+)"/);
    const mail = { ...form, _id: draft, _from: ADDRESS, _to: ADDRESS, _subject: "Logbook", _message: word };
    extract(await browser.post("/?_task=mail&_action=send", mail), /(sent_successfully)/);
  },

  async read(browser) {
    const status = await browser.request(IMAP, [...IMAP_LOGIN, "--request", "EXAMINE INBOX"]);
    const length = Number(extract(status, /(\d+) EXISTS/));
    const mails = Array.from({ length }, (_, index) => `${IMAP}INBOX;MAILINDEX=${index + 1};SECTION=TEXT`);
    const token = browser.session.get("token");
    return {
      contacts: await browser.request(`/?_task=addressbook&_action=export&_source=0&_token=${token}`),
      mails: await browser.download(mails, IMAP_LOGIN),
    };
  },
};
