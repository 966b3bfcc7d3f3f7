/**
 * Goal: deploy/github/deploy.yaml releases what staging has tested, and previews pull requests. Method: its `run` steps
 * and the commands of its guide, with the npm client, a git repository and a Docker engine.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { IMAGE_API_PATH } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { parse } from "yaml";
import { type Engine, startPrivateEngine } from "../../containers/engine.ts";
import { PrivateRegistry } from "../../integration/registry.ts";
import { apiRequest } from "../api-request.ts";
import { type Any, ROOT, ownCluster } from "../cluster.ts";
import { expectAllTyped, followPage } from "../page.ts";
import { must, within } from "../process.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 600_000 });

const WORKFLOW = parse(readFileSync(join(ROOT, "deploy/github/deploy.yaml"), "utf8"));
const COMPOSE = `services:
  web:
    build: .
    environment: { STAGE: "\${STAGE:?}" }
    volumes: ["data:/data"]
    stop_grace_period: 0s
  cache: { image: "trireme.local/hello:1", stop_grace_period: 0s }
volumes: { data: {} }
`;
const DOCKERFILE = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "/bin"]
COPY version /version
CMD grep -v broken /version && sleep 10000
`;

const dir = mkdtempSync(join(tmpdir(), "trireme-workflow-"));
const cwd = join(dir, "checkout");
const tri = ownCluster("ci");
let engine: Engine;
let adminConfig: string;

function bash(script: string, variables = {}): Promise<string> {
  const npm = { npm_config_prefix: dir, npm_config_offline: "true" };
  const env = { ...npm, PATH: `${dir}/bin:${process.env.PATH}`, HOME: dir, DOCKER_HOST: engine.url, ...variables };
  const words = Object.entries(env).map((entry) => entry.join("="));
  return must("env", ["-i", ...words, "bash", "-ec", script], { cwd, timeoutMs: 300_000 });
}

const admin = (script: string) => bash(script, { KUBECONFIG: adminConfig });
const kubeconfigOf = (user: string): string => readFileSync(join(cwd, `${user}.kubeconfig`), "utf8");
const served = (project: string) =>
  admin(`cd /; tri exec -n ${project} web-0 -- sh -c 'echo -n $STAGE $(cat /version)'`);
const imageOf = (project: string) => tri(`get pod web-0 -n ${project} -o jsonpath={.spec.containers[0].image}`);
const commit = (version: string) =>
  bash(`echo ${version} >version; git add version; git -c user.name=a -c user.email=a@b commit --allow-empty -m a`);

async function runJob(name: string, action = ""): Promise<void> {
  const job = WORKFLOW.jobs[name];
  const expressions: Record<string, unknown> = {
    "${{ secrets.DEPLOY_KUBECONFIG }}": kubeconfigOf(job.environment),
    "${{ github.event.number }}": 42,
    "github.event.action == 'closed'": action === "closed",
    "github.event.action != 'closed'": action !== "closed",
  };
  const temp = mkdtempSync(join(dir, "job-"));
  const runner = { RUNNER_TEMP: temp, GITHUB_ENV: `${temp}/env`, GITHUB_HEAD_REF: "a\"';$(exit)" };
  writeFileSync(runner.GITHUB_ENV, "");
  for (const step of job.steps.filter((one: Any) => one.run && (!one.if || expressions[one.if]))) {
    const declared = Object.entries<string>({ ...WORKFLOW.env, ...job.env, ...step.env });
    await bash(step.run, {
      ...runner,
      ...parseEnv(readFileSync(runner.GITHUB_ENV, "utf8")),
      ...Object.fromEntries(declared.map(([key, value]) => [key, expressions[value] ?? value])),
      ...(name === "production" && { DOCKER_HOST: "unix:///no-builder" }),
    });
  }
}

beforeAll(async () => {
  for (const folder of ["backups", "checkout", "release"]) mkdirSync(join(dir, folder));
  engine = await startPrivateEngine(`${dir}-engine`);
  adminConfig = /KUBECONFIG=(.*)/.exec(await tri("local up --small --offline"))![1]!;
  await tri(`backup enable ${dir}/backups --schedule none`);
  await must(process.execPath, [join(ROOT, "deploy/release/build.ts"), `${dir}/release`, "0.0.1"], {
    timeoutMs: 300_000,
  });
  copyFileSync(`${dir}/release/trireme-0.0.1.tgz`, `${cwd}/trireme-0.0.1.tgz`);
  copyFileSync("/bin/busybox", `${cwd}/busybox`);
  writeFileSync(`${cwd}/compose.yaml`, COMPOSE);
  writeFileSync(`${cwd}/Dockerfile`, DOCKERFILE);
  for (const stage of Object.keys(WORKFLOW.jobs)) writeFileSync(`${cwd}/${stage}.env`, `STAGE=${stage}\n`);
  await bash("git init; npm install --global ./*.tgz");
  await commit("1");
  await bash("git checkout --detach");
  await followPage("docs/guides/ci.md", async (script) => ({ code: 0, stdout: await admin(script), stderr: "" }));
});

afterAll(async () => {
  await engine.stop();
  await tri("local down --purge");
  rmSync(dir, { recursive: true });
});

it("releases staging's image to production, without a builder", async () => {
  await runJob("staging");
  await runJob("production");
  expect(await served("shop")).toBe("production 1");
  expect(await imageOf("shop")).toBe((await imageOf("shop-staging")).replaceAll("shop-staging", "shop"));
});

it("keeps each user out of the other projects", async () => {
  const as = (user: string, script: string) => bash(script, { KUBECONFIG: `${user}.kubeconfig`, STAGE: user });
  await expect(as("preview", "tri apply -p shop-preview --images-from shop-staging")).rejects.toThrow("may not read");
  await expect(as("production", "tri delete pod web-0 -n shop-staging")).rejects.toThrow(/forbidden/i);
  const source = await imageOf("shop-staging");
  const copy = async (user: string, namespace: string) => {
    const { clusters, users } = parse(kubeconfigOf(user));
    const { server, "certificate-authority-data": ca } = clusters[0].cluster;
    const path = `${IMAGE_API_PATH}/copy?namespace=${namespace}&name=copied&source=${source}`;
    const headers = { authorization: `Bearer ${users[0].user.token}` };
    return (await apiRequest(server, { ca: atob(ca) }, { method: "POST", path, headers })).status;
  };
  expect(await copy("preview", "shop-preview")).toBe(403);
  expect(await copy("staging", "shop")).toBe(403);
  expect(await copy("production", "shop")).toBe(200);
});

it("previews a pull request until it is closed", async () => {
  await commit("2");
  await runJob("preview", "opened");
  expect(await served("shop-preview-42")).toBe("preview 2");
  await runJob("preview", "closed");
  await within(120_000, "the preview is gone", async () => expect(await tri("get namespaces")).not.toContain("-42"));
  await runJob("preview", "closed");
});

it("refuses a commit that staging has not run, or has rolled back", async () => {
  await commit("broken");
  await expect(runJob("production")).rejects.toThrow("it runs the commit");
  await expect(runJob("staging")).rejects.toThrow("not-ready");
  await expect(runJob("production")).rejects.toThrow("cannot use the images");
  await commit("3");
  await runJob("staging");
  await tri("rollback shop-staging");
  await expect(runJob("production")).rejects.toThrow("it runs the commit");
  expect(await served("shop")).toBe("production 1");
});

it("releases the next good commit", async () => {
  await commit("4");
  await runJob("staging");
  await runJob("production");
  expect(await served("shop")).toBe("production 4");
});

it("promotes a private image by digest after its tag has moved, only with a login", async () => {
  const [node] = JSON.parse(await tri("status -o json")).nodes;
  const registry = await PrivateRegistry.start(node.address, 5444, node.netns);
  onTestFinished(() => registry.stop());
  await admin(`tri cluster set "images.registries=${registry.address}\n${registry.ca}"`);
  const { username, password } = registry.credentials;
  const login = (name: string) => tri(`login ${registry.address} -p ${name} -u ${username} --password-stdin`, password);
  const ctr = (...args: string[]) => must("ctr", ["-a", node.criSocket, "-n", "k8s.io", ...args]);
  const image = await registry.push(ctr, await imageOf("shop-preview"), "app:latest");
  writeFileSync(`${dir}/compose.yaml`, COMPOSE.replace("build: .", `image: ${image}`));
  const apply = (args: string) => admin(`cd ..; STAGE=any tri apply ${args}`);
  await login("tested");
  await apply("-p tested");
  await registry.push(ctr, "trireme.local/hello:1", "app:latest");
  await expect(apply("-p live --images-from tested")).rejects.toThrow("requires credentials");
  await login("live");
  await apply("-p live --images-from tested");
  expect(await imageOf("live")).toBe(await imageOf("tested"));
});

it("removes the access to staging with the user", async () => {
  await tri("user remove ci --project shop");
  expect(await tri("get rolebindings -A")).not.toContain("user.shop.ci");
});

it("has typed each block of the manual that names this file", expectAllTyped);
