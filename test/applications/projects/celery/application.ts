import { within } from "../../../e2e/process.ts";
import type { Application } from "../../application.ts";
import { extract } from "../../browser.ts";

const LOGIN = "/accounts/login/";
const ACCOUNT = { username: "ada", password: "seven-oars-at-dawn" };

/** Django acknowledges a write once RabbitMQ has confirmed its task. A worker stores it five seconds later. */
export const application: Application = {
  port: 8000,
  origin: "ssh",
  dataService: "rabbitmq",
  goodRelease: ["notes:1.0", "notes:1.1"],
  badRelease: ["RABBITMQ_PASSWORD}@", "POSTGRES_PASSWORD}@"],
  needsCorrection: true,

  async install(shell, browser) {
    await shell.ok("docker compose up --detach --quiet-pull");
    const create = `django-admin createsuperuser --no-input --username ${ACCOUNT.username} --email ada@site.example`;
    await shell.ok(`docker compose exec -e DJANGO_SUPERUSER_PASSWORD=${ACCOUNT.password} web ${create}`);
    await within(300_000, "Django", () => this.logIn(browser));
    await within(300_000, "RabbitMQ", () => this.write(browser, "first"));
  },

  async logIn(browser) {
    const csrfmiddlewaretoken = extract(await browser.request(LOGIN), /name="csrfmiddlewaretoken" value="(\w+)"/);
    const page = await browser.post(LOGIN, { ...ACCOUNT, csrfmiddlewaretoken });
    browser.session.set("token", extract(page, /"token": "(\w+)"/));
  },

  async write(browser, word) {
    const response = await browser.post("/", { text: word, csrfmiddlewaretoken: browser.session.get("token")! });
    extract(response, /"task": "(.+)"/);
  },

  async read(browser) {
    return { notes: JSON.parse(await browser.request("/")).notes.join() };
  },
};
