/**
 * Goal: a user without root runs the test of docs/guides/testing.md with only the release's file. Method: an empty
 * folder on a machine with Debian's docker.io (docker-host.ts). The tests build on each other.
 */
import { readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { type Shell, expectAllTyped, followPage } from "../e2e/page.ts";
import { must, within } from "../e2e/process.ts";
import manifest from "../package.json" with { type: "json" };
import { SLOW, asUser, setUpDockerHost } from "./docker-host.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { releaseDir } from "./release.ts";

const PAGE = readFileSync(`${ROOT}/docs/guides/testing.md`, "utf8");
const blocks = (language: string): string[] =>
  [...PAGE.matchAll(new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, "gs"))].map(([, block]) => block!);
const [INSTALL, RUN] = blocks("sh") as [string, string];
const COMPOSE = blocks("yaml")[0]!;

const versions: Record<string, string> = manifest.devDependencies;
const TYPES = `npm install --save-dev ${["typescript", "@types/node"].map((name) => `${name}@${versions[name]}`).join(" ")}`;

/** Starts two clusters with the same published port, and then waits to be killed. */
const TWO_CLUSTERS = `import { writeFileSync } from "node:fs";
import { TriremeContainer } from "@trireme/testcontainers";
const visit = async () => {
  const cluster = await new TriremeContainer().withLogDirectory("killed").start();
  const shop = await cluster.deploy("compose.yaml");
  await shop.waitUntilHealthy();
  return (await fetch(await shop.getUrl("web"))).text();
};
writeFileSync("responses.json", JSON.stringify(await Promise.all([visit(), visit()])));
setInterval(() => {}, 1000);
`;

const LEFTOVERS = `docker ps -aq; docker volume ls -q; pgrep -u dev -f 'docker.mj[s]' || true
  find /tmp ~/.kube -name '*kubeconfig' -user dev 2>/dev/null || true; ls -A ~/.kube; cat ~/.kube/config`;

let lab: Lab, machine: TestMachine, before: string;

const ok = (script: string, input = ""): Promise<string> =>
  machine.ok(asUser(`export npm_config_offline=true NO_COLOR=1; cd shop; ${script}`), { ...SLOW, input });

/** Types the commands of a section of the guide. Returns their output. */
async function follow(heading: string): Promise<string> {
  let stdout = "";
  const shell: Shell = async (script) => {
    stdout = await ok(script);
    return { code: 0, stdout, stderr: "" };
  };
  await followPage("docs/guides/testing.md", shell, { only: [heading] });
  return stdout;
}

beforeAll(async () => {
  const release = await releaseDir();
  lab = await openLab("testcontainers");
  machine = await lab.container("desktop");
  await setUpDockerHost(machine);
  // The lab has no registry, so the user's npm gets a cache that the same commands have filled.
  const npm = join(realpathSync((await must("sh", ["-c", "command -v npm"])).trim()), "../..");
  const fill = `mkdir ${lab.dir}/shared/files ${lab.dir}/fill; cd ${lab.dir}/fill; echo {} >package.json
    cp ${release}/trireme-testcontainers-*.tgz .; cp *.tgz ../shared/files; cp -r ${npm} ../shared/npm
    export npm_config_cache=${lab.cache}/npm npm_config_ignore_scripts=true; ${INSTALL} ${TYPES}
    cp -r $npm_config_cache ../shared/cache; npm config get registry`;
  const registry = (await must("sh", ["-ec", fill], SLOW)).trim().split("\n").at(-1);
  await machine.ok(
    `chmod -R a+rX /srv/shared; for x in npm npx; do ln -s /srv/shared/npm/bin/$x-cli.js /usr/local/bin/$x; done`,
  );
  const home = `cp -r /srv/shared/cache .npm; echo registry=${registry} >.npmrc; cp -r /srv/shared/files shop
    mkdir .kube; echo 'not a kubeconfig' >.kube/config`;
  await machine.ok(asUser(home));
  before = await ok(LEFTOVERS);
});
afterAll(() => lab.close());

it("installs, and passes strict tsc", async () => {
  await ok("npm init --yes --init-type=module");
  await follow("Install");
  await ok(TYPES);
  await ok("cat >compose.yaml", COMPOSE);
  await ok("cat >failover.test.ts", blocks("ts")[0]);
  await ok("npx tsc --noEmit --strict --module nodenext --target esnext --types node failover.test.ts");
});

it("passes the test of the guide, and leaves nothing", async () => {
  expect(await follow("Write the test")).toContain("1 passed");
  expect(await ok(LEFTOVERS)).toBe(before);
});

it("has built an image with the pinned runtime and Patroni's kit", async () => {
  const files = "/opt/trireme/runtime/containerd /opt/trireme/.build/patroni/images.tar";
  await ok(`docker run --rm --network=none --entrypoint=ls $(docker images -q trireme.local/cluster) ${files}`);
});

it("fails with the cause for a service that cannot move, and leaves the timeline and the logs", async () => {
  const images = await ok("docker images -q");
  await ok("cat >compose.yaml", `${COMPOSE}    volumes: ["data:/data"]\nvolumes: { data: {} }\n`);
  const output = await ok(`if ${RUN.trim()} 2>&1; then exit 1; fi`);
  expect(output).toMatch(/shop is not healthy .*shop is down: .*node\d/);
  const folder = /The timeline and the logs are in (\S+)/.exec(output)![1];
  expect(await ok(`cat ${folder}/timeline.txt`)).toMatch(/kill node\d.*requests to web fail/s);
  await ok(`ls ${folder}/hosts/server3/log/store.log ${folder}/hosts/node*/pods/shop_web*/*/*.log`);
  expect(await ok(LEFTOVERS)).toBe(before);
  expect(await ok("docker images -q")).toBe(images);
});

it("runs two clusters at once, and removes both after SIGKILL to the test's process group", async () => {
  await ok("cat >compose.yaml", COMPOSE);
  await ok("cat >two.mjs", TWO_CLUSTERS);
  const pid = (await ok("setsid node two.mjs >two.log 2>&1 & echo $!")).trim();
  await ok(`until [ -s responses.json ]; do kill -0 ${pid} || { cat two.log; exit 1; }; sleep 1; done`);
  expect(new Set(JSON.parse(await ok("cat responses.json")) as string[]).size).toBe(2);
  await ok(`kill -KILL -- -${pid}`);
  await within(120_000, "nothing is left", async () => expect(await ok(LEFTOVERS)).toBe(before));
  expect(await ok("ls killed/*/hosts/node1/log/agent.log | wc -l")).toBe("2\n");
});

it("has typed each block of the manual that names this file", expectAllTyped);
