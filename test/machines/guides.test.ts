/**
 * Goal: the guides for real machines do what they say. Method: follow their pages on a laptop, against bare machines
 * with the names of the pages. The tests depend on each other. replacement.test.ts lets any one machine die.
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Shell, expectAllTyped, followPage, outputOf } from "../e2e/page.ts";
import { within } from "../e2e/process.ts";
import { NEXT_VERSION } from "../next-build.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { HOST, NAMES, prepareReader, visit } from "./reader.ts";
import { nextReleaseDir } from "./release.ts";

let lab: Lab, machines: readonly TestMachine[], shell: Shell;
let images: readonly string[], acmeOptions: string;

const sh = (script: string): Promise<string> => outputOf(shell, script);
const until = (what: string, check: () => Promise<unknown>): Promise<unknown> => within(300_000, what, check);
const curl = ({ address }: TestMachine): string => visit(address);

async function nodeOfDatabase(): Promise<string> {
  const pods = "tri get pods -n shop -l app.kubernetes.io/name=db";
  return (await sh(`${pods} -o 'jsonpath={.items[0].spec.nodeName}'`)).trim();
}

beforeAll(async () => {
  lab = await openLab("guides");
  ({ machines, shell, images, acmeOptions } = await prepareReader(lab));
});

afterAll(() => lab?.close());

it("serves the shop with a trusted certificate on each of three machines", () =>
  followPage("docs/guides/three-machines.md", shell, {
    only: ["Create the cluster", "Prove it on your machines", "Deploy the application", "Check the backups"],
    replace: { "--acme-email": `${acmeOptions} --acme-email`, "cluster verify": "cluster verify --offline --yes" },
    after: {
      "Create the cluster": () => sh(images.map((archive) => `tri image push ${archive}`).join("\n")),
      "Deploy the application": async () => {
        for (const machine of machines.slice(0, 3)) await until("it serves", () => sh(curl(machine)));
        expect(await sh(`${curl(machines[0]!)} -X POST`)).toBe("version 2, orders: 1\n");
      },
    },
  }));

it("turns backups on from a server", () =>
  followPage("docs/guides/backups.md", (script) => machines[0]!.run(script), { only: ["Turn backups on"] }));

it("recovers from the loss of the database's machine, and replaces it", async () => {
  const node = await nodeOfDatabase();
  const [lost, survivor] = [true, false].map((isLost) => machines.find(({ name }) => (name === node) === isLost));
  await lost!.kill();
  await until("the alert", async () =>
    expect((await shell("tri status")).stdout).toMatch(/shop is down[^]*node recover/),
  );
  await followPage("docs/guides/dead-machine.md", shell, {
    replace: {
      "node2 tri node recover node1": `${survivor!.name} tri node recover ${node} --yes`,
      "--replace node1": `--replace ${node}`,
      [`curl -s https://${HOST}`]: curl(survivor!),
    },
  });
  expect((await sh("tri get nodes -o name")).match(/node\d/g)).toEqual(NAMES.filter((name) => name !== node));
  await until("the new machine serves", async () => expect(await sh(curl(machines[3]!))).toContain("orders: 1"));
});

it("upgrades Trireme, restarts a machine, and gives up that of the database", async () => {
  const holder = await nodeOfDatabase();
  const names = await sh("tri get nodes -o name");
  const other = machines.find(({ name }) => name !== holder && names.includes(name))!;
  const rebooting: Shell = async (script) => {
    if (!script.includes("reboot")) return shell(script);
    let stdout = "";
    await other.reboot(async () => (stdout = await sh(script)));
    await until("the machine is back", async () => expect(await sh(`tri get node ${other.name}`)).toMatch(/ Ready\b/));
    return { code: 0, stdout, stderr: "" };
  };
  await followPage("docs/guides/maintenance.md", rebooting, {
    replace: {
      "remove node2": "remove HOLDER",
      "--to node3": "--to node2",
      node2: other.name,
      HOLDER: holder,
      ".build/release": await nextReleaseDir(),
    },
  });
  expect(await other.ok("tri version --client")).toContain(NEXT_VERSION);
  expect(await nodeOfDatabase()).toBe(other.name);
  await until("the shop serves", async () => expect(await sh(curl(other))).toContain("orders: 1"));
});

it("has typed each block of the manual that names this file", expectAllTyped);
