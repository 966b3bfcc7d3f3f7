/** A reader of the guides: a laptop with `tri` and the shop's folder, and bare machines with the names of the pages. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../e2e/cluster.ts";
import { buildShopImages } from "../e2e/operations/shop/build.ts";
import type { Shell } from "../e2e/page.ts";
import { buildPostgresImages } from "../e2e/postgres/build.ts";
import { type Lab, type TestMachine, provideWireguard } from "./lab.ts";
import { install } from "./release.ts";

export const HOST = "shop.example.com";
export const NAMES = ["node1", "node2", "node3", "node4"];
const LONG_MS = 800_000;

export interface Reader {
  readonly machines: readonly TestMachine[];
  /** Runs a script on the laptop, in the shop's folder. */
  readonly shell: Shell;
  /** The archives of the images that the guides name. */
  readonly images: readonly string[];
  /** The options of `tri cluster create` that replace Let's Encrypt. */
  readonly acmeOptions: string;
}

/** Returns the first YAML block of a section of a guide. */
export function yamlOf(guide: string, heading: string): string {
  const page = readFileSync(join(ROOT, "docs/guides", guide), "utf8");
  return new RegExp(`^## ${heading}\n[^]*?\`\`\`yaml\n([^]*?)\`\`\``, "m").exec(page)![1]!;
}

/** Returns a command that visits the shop at an address, in a folder with `root.pem`: the shop's, or the lab's. */
export function visit(address: string, path = "/"): string {
  return `curl -fsS -m 20 --noproxy '*' --cacert root.pem --resolve ${HOST}:443:${address} 'https://${HOST}${path}'`;
}

/** Starts an ACME issuer that ends with the lab. Returns its URL. */
export async function startIssuer(lab: Lab, target: TestMachine): Promise<string> {
  const command = [join(import.meta.dirname, "issuer.ts"), lab.address, target.address, lab.dir];
  const issuer = spawn("nsenter", [`--net=/run/netns/${lab.netns}`, process.execPath, ...command], {
    env: { ...process.env, TMPDIR: lab.dir },
    stdio: ["ignore", "pipe", "inherit"],
  });
  return String(await once(issuer.stdout, "data"));
}

export async function prepareReader(lab: Lab): Promise<Reader> {
  const images = [await buildPostgresImages(), await buildShopImages()];
  const machines = await Promise.all(NAMES.map((name) => lab.container(name)));
  await Promise.all(machines.map(provideWireguard));
  const laptop = await lab.container("laptop");
  await install(laptop);
  await laptop.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(lab.sshKey, "utf8") });
  for (const { name, address } of machines) {
    await laptop.ok(`echo ${address} ${name} >>/etc/hosts; ssh-keyscan -t ed25519 ${name} >>.ssh/known_hosts`);
  }
  await laptop.ok("mkdir shop; cat >shop/compose.yaml", {
    input: yamlOf("web-application.md", "Describe the project"),
  });
  const directory = await startIssuer(lab, machines[1]!);
  for (const name of ["ca.pem", "root.pem"]) await laptop.put(`${lab.dir}/${name}`, `shop/${name}`);
  return {
    machines,
    shell: (script, input = "") => laptop.run(`set -e; cd shop\n${script}`, { input, timeoutMs: LONG_MS }),
    images,
    acmeOptions: `--acme-directory ${directory} --acme-ca ca.pem`,
  };
}
