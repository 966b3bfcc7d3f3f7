/**
 * Goal: the guides do what they say. Method: follow their pages in one folder on a closed machine, with the images of
 * shop/. The guides continue from the first one, so the tests depend on each other.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { type Shell, expectAllTyped, followPage, outputOf } from "../page.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { within } from "../process.ts";
import { SHARED_MOUNTS, openMachine } from "./closed-machine.ts";
import { buildShopImages } from "./shop/build.ts";

const LONG_MS = 900_000;

let machine: Awaited<ReturnType<typeof openMachine>>;
let folder: string;

const shell: Shell = (script, input) => machine.shell(`cd ${folder}; PATH=${ROOT}:$PATH\n${script}`, input);
const sh = (script: string): Promise<string> => outputOf(shell, script);
const sql = (query: string): Promise<string> => sh(`tri exec -T db psql -U shop -Atc "${query}"`);
const visit = (host = "shop.localhost"): Promise<string> => sh(`curl -fsSk -m 30 https://${host}`);
const order = (host = "shop.localhost"): Promise<string> => sh(`curl -fsSk -m 30 -d '' https://${host}`);

const shows = (version: number, orders: number, host?: string) => async () =>
  expect(await visit(host)).toBe(`version ${version}, orders: ${orders}\n`);

beforeAll(async () => {
  const archive = await buildPostgresImages([15, 17]);
  folder = mkdtempSync("/var/tmp/trireme-guides-");
  machine = await openMachine(SHARED_MOUNTS, `${CLUSTER.slice(0, 14)}-guide`);
  await sh(`tri local up --offline --servers 1 --nodes 3; tri image push ${archive}`);
  await sh(`tri image push ${await buildShopImages()}`);
}, LONG_MS);

afterAll(async () => {
  await machine.close();
  rmSync(folder, { recursive: true });
});

describe("the guides", { timeout: LONG_MS }, () => {
  it("migrate a database, and keep its rows through a migration that fails and one that deletes them", () =>
    followPage("docs/guides/web-application.md", shell, {
      after: {
        "Deploy it": shows(1, 1),
        "Release a migration": async () => expect(await sql("select id, note from orders")).toBe("1|\n"),
        "When a migration fails": shows(2, 1),
        "When a migration damages the data": shows(2, 1),
      },
    }));

  it("change the password, so that the old one is rejected", async () => {
    const password = async (): Promise<string> => (await sh("tri exec -T db sh -c 'echo $POSTGRES_PASSWORD'")).trim();
    const logIn = (given: string): Promise<string> =>
      sh(`tri exec -T web psql postgres://shop:${given}@db/shop -Atc 'select 1' || true`);
    const old = await password();
    const acceptsOnlyNew = async (): Promise<void> => {
      expect(await logIn(await password())).toBe("1\n");
      expect(await logIn(old)).toContain("password authentication failed");
      await shows(2, 1)();
    };
    await followPage("docs/guides/database-password.md", shell, {
      only: ["Change the password", "If the application cannot log in"],
      after: {
        "Change the password": async () => {
          await acceptsOnlyNew();
          // The state after the restore of an older backup.
          await sql(`alter role shop password '${old}'`);
        },
        "If the application cannot log in": acceptsOnlyNew,
      },
    });
  });

  it("run staging and a rehearsal, which leave production as it is", async () => {
    const production = (): Promise<string> => sh("tri get pods -n shop -o name; tri rollback --history | wc -l");
    const before = await production();
    const isUntouched = async (): Promise<void> => {
      await shows(2, 1)();
      expect(await production()).toBe(before);
    };
    await followPage("docs/guides/staging.md", shell, {
      only: ["Start staging", "Work with staging", "Rehearse on the real data", "Remove them"],
      after: {
        "Start staging": async () => {
          for (let i = 0; i < 2; i++) await order("staging.shop.localhost");
          await shows(4, 2, "staging.shop.localhost")();
          await isUntouched();
        },
        "Rehearse on the real data": async () => {
          await shows(4, 0, "shop-trial.shop.localhost")();
          await isUntouched();
        },
        "Remove them": isUntouched,
      },
    });
  });

  it("upgrade PostgreSQL with its rows, and go back", async () => {
    const runs = async (major: number): Promise<void> => {
      expect(await sql("show server_version")).toMatch(new RegExp(`^${major}\\.`));
      await shows(2, 1)();
    };
    let upgraded = "";
    await followPage("docs/guides/postgres-upgrade.md", shell, {
      after: {
        "Load the dump": async () => {
          await runs(17);
          upgraded = await sh("cat compose.yaml");
        },
        "If you must go back": async () => {
          await runs(15);
          await outputOf(shell, "cat >compose.yaml; tri up --switch-volumes db", upgraded);
        },
        "Delete the old data": () => runs(17),
      },
    });
  });

  it("bring the database back after the loss of its node, with the rows of the last backup", async () => {
    await order();
    await sh("tri backup now");
    const pods = "tri get pods -n shop -l app.kubernetes.io/name=db";
    const node = (await sh(`${pods} -o 'jsonpath={.items[0].spec.nodeName}'`)).trim();
    await sh(`tri local kill ${node}`);
    await within(180_000, "the alert", async () =>
      expect((await shell("tri status")).stdout).toMatch(/shop is down[^]*node recover/),
    );
    await followPage("docs/guides/dead-machine.md", shell, {
      replace: {
        "ssh -t root@node2 tri node recover node1": `tri node recover ${node} --yes`,
        "curl -s https://shop.example.com": "curl -sk https://shop.localhost",
        "shop/data": "shop/data17",
      },
    });
    await shows(2, 2)();
  });
});

it("has typed each block of the manual that names this file", expectAllTyped);
