/**
 * Goal: a user made by `tri user add` deploys one project and reaches nothing else. Method: the commands of docs/guides/ci.md,
 * with the npm client, without root, and with a stand-in for docker that exports a prepared image.
 */
import { hash } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, it } from "vitest";
import { parse } from "yaml";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { apiRequest } from "../api-request.ts";
import {
  type Any,
  type ClusterStatus,
  ROOT,
  adminCredentials,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  leaveNamespace,
  livePods,
  tri,
  triOk,
} from "../cluster.ts";
import { type Finished, eventually, must, run } from "../process.ts";

const SHOP = "users-shop";
const OTHER = "users-other";
const USERS = "trireme-users";
const PASSWORD = 'it\'s $(HOME) $$ "secret"';
const UID = "65534";
const COMPOSE = `services:
  web:
    build: .
    image: shop-web
    environment: { URL: "db://u:\${DB_PASSWORD:?}@db" }
    entrypoint: [sh, -c, 'cat /version; trap exit TERM; sleep 1000 & wait']
    healthcheck: { test: [CMD, test, -n, "\${DB_PASSWORD}"], interval: 1s }
    secrets: [token]
secrets: { token: { external: true } }
`;

let dir: string;
let cluster: ClusterStatus;
const kubeconfigs = new Map<string, string>();

/** Runs a script without root. `user` selects the kubeconfig. */
function sh(user: string, script: string, { cwd = "checkout", input = "" } = {}): Promise<Finished> {
  const env = {
    HOME: dir,
    PATH: `${dir}/bin:${process.env.PATH}`,
    KUBECONFIG: join(dir, `${user}.kubeconfig`),
    DEPLOY_KUBECONFIG: kubeconfigs.get(user) ?? "",
    npm_config_prefix: dir,
    npm_config_offline: "true",
  };
  const variables = Object.entries(env).map((entry) => entry.join("="));
  const args = [`--reuid=${UID}`, `--regid=${UID}`, "--clear-groups", "env", "-i", ...variables];
  return run("setpriv", [...args, "sh", "-ec", script], { cwd: join(dir, cwd), input, timeoutMs: 170_000 });
}

async function ok(user: string, script: string, options = {}): Promise<string> {
  const { code, stdout, stderr } = await sh(user, script, options);
  expect(code, `${script}\n${stdout}\n${stderr}`).toBe(0);
  return stdout + stderr;
}

async function addUser(name: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await tri(["user", "add", name, ...args]);
  expect(code, stderr).toBe(0);
  kubeconfigs.set(name, stdout);
  writeFileSync(join(dir, `${name}.kubeconfig`), stdout);
  return stderr;
}

/** Returns the status of a request with a kubeconfig's token. */
async function request(kubeconfig: string, method: string, path: string, body?: object, server?: string) {
  const { ca, server: balancer } = await adminCredentials();
  const headers = { authorization: `Bearer ${parse(kubeconfig).users[0].user.token}` };
  return (await apiRequest(server ?? balancer, { ca }, { method, path, headers, body })).status;
}

/** Prepares the image that the next build produces. */
async function nextBuild(version: string): Promise<void> {
  const [hello] = await helloImages();
  const own = await layerOf([{ type: "file", path: "version", content: Buffer.from(`version ${version}\n`) }]);
  const image = { ...hello!, name: "shop-web", layers: [...hello!.layers, own] };
  writeFileSync(join(dir, "image.tar"), await packImages([image], process.arch));
}

const runs = (version: string): Promise<void> =>
  eventually(`version ${version}`, async () => {
    expect((await ok("ci", "tri logs web --no-log-prefix")).trim()).toBe(`version ${version}`);
  });

beforeAll(async () => {
  cluster = await ensureCluster();
  await Promise.all([SHOP, OTHER, USERS].map(freshNamespace));
  dir = mkdtempSync("/tmp/trireme-users-");
  for (const folder of ["bin", "checkout", "release"]) mkdirSync(join(dir, folder));
  await must(process.execPath, [join(ROOT, "deploy/release/build.ts"), join(dir, "release"), "0.0.1"]);
  copyFileSync(join(dir, "release/trireme-0.0.1.tgz"), join(dir, "checkout/trireme-0.0.1.tgz"));
  // The checkout may be in a folder that only root can read.
  copyFileSync(process.execPath, join(dir, "bin/node"));
  writeFileSync(join(dir, "bin/docker"), `#!/bin/sh\n[ "$1" != save ] || cp ${dir}/image.tar "$3"\n`, { mode: 0o755 });
  writeFileSync(join(dir, "checkout/compose.yaml"), COMPOSE);
  writeFileSync(join(dir, "checkout/Dockerfile"), "FROM scratch\n");
  await must("chown", ["-R", UID, dir]);
}, 300_000);

afterAll(async () => {
  await Promise.all([SHOP, OTHER, USERS].map(leaveNamespace));
  rmSync(dir, { recursive: true, force: true });
}, 120_000);

it("deploys a project with build: as docs/guides/ci.md says", async () => {
  const page = readFileSync(join(ROOT, "docs/guides/ci.md"), "utf8").replaceAll(/\bshop\b/g, SHOP);
  const [once = "", job = ""] = [...page.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) => block);
  const [add = [], set = []] = once.split("\n").map((line) => line.replace(/ > .*/, "").split(" ").slice(1));
  expect(await addUser(add[2]!, ...add.slice(3))).toContain('enforces Pod Security "baseline"');
  expect((await tri(set, { input: `${PASSWORD}\n` })).code).toBe(0);
  await nextBuild("1");
  const before = await getJson("namespace", SHOP);

  const missing = await sh("ci", job);
  expect(missing.code).not.toBe(0);
  expect(missing.stderr).toContain(`tri secret set token -p ${SHOP}`);
  await ok("ci", `tri secret set token -p ${SHOP}`, { input: "abc" });
  const output = await ok("ci", job);

  await runs("1");
  expect(await ok("ci", "tri exec -T web sh -c 'echo \"$URL\"'; tri exec -T web cat /run/secrets/token")).toBe(
    `db://u:${PASSWORD}@db\nabc`,
  );
  const plain = await Promise.all(["deployments", "pods", "configmaps"].map((kind) => getJson(kind, "-n", SHOP)));
  expect(output + JSON.stringify(plain)).not.toContain("(HOME)");
  expect(await getJson("namespace", SHOP)).toEqual(before);
}, 300_000);

it("lets the user update, inspect and roll back, in any folder", async () => {
  await nextBuild("2");
  await ok("ci", `tri apply -p ${SHOP}`);
  await runs("2");
  expect(await ok("ci", "tri ps; tri why web; tri events; tri secret list", { cwd: "." })).toMatch(
    /web-.*DB_PASSWORD/s,
  );
  await ok("ci", "tri rollback", { cwd: "." });
  await runs("1");
}, 300_000);

it("restarts a service whose secret has changed", async () => {
  await ok("ci", `tri secret set token -p ${SHOP}`, { input: "def" });
  const [old] = await livePods("app.kubernetes.io/name=web", SHOP);
  await nextBuild("1");
  await ok("ci", `tri apply -p ${SHOP}`);
  expect((await livePods("app.kubernetes.io/name=web", SHOP)).map((pod) => pod.metadata.uid)).not.toContain(
    old.metadata.uid,
  );
  expect(await ok("ci", "tri exec -T web cat /run/secrets/token")).toBe("def");
}, 300_000);

it("lets the role view read, and says why it cannot plan", async () => {
  await addUser("viewer", "--project", SHOP, "--role", "view");
  expect(await ok("viewer", "tri ps; tri logs web; tri why web")).toContain("version 1");
  expect(await ok("viewer", "tri status")).toContain(`This covers project ${SHOP}`);
  expect((await sh("viewer", `tri plan -p ${SHOP}`)).stderr).toMatch(/error\[forbidden\].*role edit/s);
  expect(await triOk("user", "list", "-p", SHOP)).toMatch(
    /^ci +users-shop +edit +\S+Z +active\nviewer +users-shop +view /m,
  );
}, 120_000);

it("rejects every attempt on another project or its images", async () => {
  await addUser("rival", "--project", OTHER, "--role", "admin");
  await nextBuild("evil");
  const [victim] = await livePods("app.kubernetes.io/name=web", SHOP);
  const { image } = victim.spec.containers[0];
  const commands = ["plan", "apply", "ps", "logs web", "exec -T web true", "rollback", "secret list", "down -f ."];
  for (const command of [...commands, "image ls", "image rm shop-web", "image push ../image.tar"]) {
    const [word, ...rest] = command.split(" ");
    const line =
      word === "exec"
        ? `exec -n ${SHOP} ${rest.join(" ")}`
        : `${command} -n ${SHOP}`.replace("down -f . -n", "down -f . -p");
    const { code, stderr } = await sh("rival", `tri ${line}`);
    expect([line, code > 0, stderr]).toEqual([line, true, expect.stringContaining("error[forbidden]")]);
  }
  const account = (await getJson("serviceaccounts", "-n", USERS)).items.find(
    (one: Any) => one.metadata.labels?.["trireme.dev/user"] === "ci",
  );
  const privileged = { containers: [{ name: "c", image: "x", securityContext: { privileged: true } }] };
  const attempts: [string, string, object?][] = [
    ["GET", `/api/v1/namespaces/${SHOP}/secrets`],
    ["GET", "/api/v1/namespaces/kube-system/configmaps"],
    ["GET", `/api/v1/nodes/${cluster.nodes[0]!.name}/proxy/healthz`],
    ["POST", `/api/v1/namespaces/${USERS}/serviceaccounts/${account.metadata.name}/token`, {}],
    ["PUT", `/api/v1/namespaces/${OTHER}`, { metadata: { name: OTHER } }],
    ["POST", `/api/v1/namespaces/${OTHER}/pods`, { metadata: { name: "root" }, spec: privileged }],
  ];
  for (const [method, path, body] of attempts) {
    expect([path, await request(kubeconfigs.get("rival")!, method, path, body)]).toEqual([path, 403]);
  }

  // The same name in the rival's own project is another image.
  await ok("rival", "tri image push ../image.tar");
  await ok("ci", `tri apply -p ${SHOP} --no-build`);
  await runs("1");
  // The rival cannot run the victim's image, although it is on the node.
  const spec = { nodeName: victim.spec.nodeName, containers: [{ name: "c", image, imagePullPolicy: "IfNotPresent" }] };
  const status = await request(kubeconfigs.get("rival")!, "POST", `/api/v1/namespaces/${OTHER}/pods`, {
    metadata: { name: "thief" },
    spec,
  });
  if (status !== 403) {
    await eventually("the image is refused", async () => {
      const { containerStatuses } = (await getJson("pod", "thief", "-n", OTHER)).status;
      expect(containerStatuses[0].state.waiting.reason).toMatch(/Image/);
    });
  }
}, 300_000);

it("applies a forged history with no more than the project's permissions", async () => {
  const ingress = (namespace: string) => ({
    apiVersion: "networking.k8s.io/v1",
    kind: "Ingress",
    metadata: { name: "web", namespace },
    // The host has no path, so no traffic is routed.
    spec: { rules: [{ host: "users-shop.example" }] },
  });
  await applyText(JSON.stringify(ingress(SHOP)));
  const application = { name: OTHER, objects: [ingress(OTHER)], inactive: [] };
  const json = JSON.stringify({ application });
  const post = async (path: string, body: object) =>
    expect(await request(kubeconfigs.get("rival")!, "POST", path, body)).toBe(201);
  const revisions = [];
  for (const [i, content] of [gzipSync(json), Buffer.from("malformed")].entries()) {
    const metadata = { name: `tri.revision.forged${i + 1}` };
    const secret = { metadata, type: "trireme.dev/revision.v1", data: { revision: content.toString("base64") } };
    await post(`/api/v1/namespaces/${OTHER}/secrets`, secret);
    const source = { secretName: metadata.name, digest: `sha256:${hash("sha256", json)}` };
    revisions.push({ revision: i + 1, time: "2026-01-01", cause: "\u001B]0;x\u0007", ...source });
  }
  const metadata = { name: OTHER, annotations: { "trireme.dev/revisions": JSON.stringify(revisions) } };
  await post(`/apis/trireme.dev/v1/namespaces/${OTHER}/projects`, { metadata, spec: { suspend: true } });
  const history = await tri(["rollback", OTHER, "--history"]);
  expect(history).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("tri.revision.forged2 of users-other is skipped"),
  });
  expect(history.stdout).toMatch(/^1 +2026\S+ +- +- +\uFFFD\]0;x\uFFFD /m);
  const { code, stderr } = await tri(["rollback", OTHER, "--to-revision", "1"]);
  expect([code > 0, stderr]).toEqual([true, expect.stringContaining("in use by an Ingress of another namespace")]);
  expect((await getJson("ingresses", "-n", OTHER)).items).toEqual([]);
  await triOk("delete", "ingress", "web", "-n", SHOP);
}, 120_000);

it("ends the access of a removed or expired user, including open streams", async () => {
  const old = kubeconfigs.get("ci")!;
  const pods = `/api/v1/namespaces/${SHOP}/pods`;
  const exec = sh("ci", "tri exec -T web sh -c 'echo open; sleep 900' > ../exec.out");
  const logs = sh("ci", "tri logs -f web > ../logs.out");
  await eventually("the streams are open", () => {
    expect(["exec.out", "logs.out"].map((name) => readFileSync(join(dir, name), "utf8")).join("")).toMatch(
      /open.*version/s,
    );
  });
  await triOk("user", "remove", "ci");
  for (const { endpoints } of cluster.servers)
    expect(await request(old, "GET", pods, undefined, endpoints.https)).toBe(401);
  // 124 would be the timeout of the test.
  for (const { code } of await Promise.all([exec, logs])) expect([0, 124]).not.toContain(code);
  await addUser("ci", "--project", SHOP);
  expect([await request(old, "GET", pods), await request(kubeconfigs.get("ci")!, "GET", pods)]).toEqual([401, 200]);

  await addUser("brief", "--project", SHOP, "--expires", "1s");
  await eventually("the user has expired", async () =>
    expect(await request(kubeconfigs.get("brief")!, "GET", pods)).toBe(401),
  );
  expect(await triOk("user", "list")).toMatch(/^brief .* expired$/m);
}, 300_000);

it("lets the user remove the application, which keeps the secrets", async () => {
  await ok("ci", `tri down -f . -p ${SHOP}`);
  expect((await getJson("deployments", "-n", SHOP)).items).toEqual([]);
  expect(await ok("ci", "tri secret remove token; tri secret list", { cwd: "." })).toMatch(
    /CHANGED\nDB_PASSWORD +\S+\n$/,
  );
}, 120_000);
