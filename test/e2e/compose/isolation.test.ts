/**
 * Goal: a project is closed to others, open to its own pods from their first packet, and its users can hide no change.
 * Method: apply small projects with a server and its clients on different nodes, and connect from their pods.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import {
  type NodeStatus,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  livePods,
  tri,
  triOk,
} from "../cluster.ts";
import { run } from "../process.ts";

const SHOP = "closed-shop";
const BLOG = "closed-blog";
const folder = mkdtempSync(join(tmpdir(), "trireme-isolation-"));
const site = join(folder, SHOP, "site");
const fileOf = (project: string): string => join(folder, project, "compose.yaml");
let nodes: readonly NodeStatus[];

const on = (node: number): string =>
  `image: trireme.local/hello:1, stop_grace_period: 1s, deploy: {placement: {constraints: [node.hostname==${nodes[node]!.name}]}}`;
/** Fails if a packet of its only connection was sent twice. */
const FIRST_PACKET = `wget -qO- db:8080 && awk '/^Tcp: [0-9]/ { exit $$13 }' /proc/net/snmp`;
const shop = (): string => `services:
  db: {${on(0)}, expose: [8080], x-trireme: {host: closed.test, https: false}}
  web: {${on(1)}, ports: ["8497:8080"], user: root, volumes: ["./site:/site:ro"], environment: {PASSWORD: a}}
  migrate: {${on(1)}, entrypoint: [sh, -c, "${FIRST_PACKET}"], depends_on: [db], profiles: [tools]}
  task: {${on(1)}, entrypoint: ["true"], x-trireme: {kind: Job}}`;

function apply(project: string, text: string): Promise<string> {
  writeFileSync(fileOf(project), text);
  return triOk("apply", "-f", fileOf(project));
}
const projectOf = async (name: string) => JSON.parse(await kubectl("get", "project", name, "-n", name, "-o=json"));
const plan = (): Promise<string> => triOk("plan", "-f", fileOf(SHOP));
const exec = (project: string, script: string) =>
  kubectl("-n", project, "exec", "deploy/web", "-c", "web", "--", "sh", "-c", script);
const reaches = async (project: string, address: string): Promise<boolean> =>
  (await exec(project, `timeout 3 wget -qO /dev/null ${address}; echo $?`)).trim() === "0";
const blogReachesDb = () => expect.poll(() => reaches(BLOG, `db.${SHOP}:8080`), { timeout: 60_000 });

beforeAll(async () => {
  ({ nodes } = await ensureCluster());
  for (const path of [site, join(folder, BLOG)]) mkdirSync(path, { recursive: true });
  writeFileSync(join(site, "index.html"), "shop");
  for (const name of [SHOP, BLOG]) await freshNamespace(name);
  await apply(SHOP, shop());
  await apply(BLOG, `services: {web: {${on(1)}}}`);
}, 400_000);
afterAll(async () => {
  await triOk("delete", "-f", fileOf(SHOP), "--volumes");
  for (const name of [SHOP, BLOG]) await leaveNamespace(name);
  rmSync(folder, { recursive: true });
});

it("closes an existing project at its next apply, and says so", async () => {
  expect(await plan()).toContain("No changes");
  await kubectl("-n", SHOP, "delete", "networkpolicy", "--all");
  await blogReachesDb().toBe(true);
  expect(await plan()).toContain("db: closes to other projects");
  expect(await apply(SHOP, shop())).not.toMatch(/(?:db|web): restarts/);
  await blogReachesDb().toBe(false);
  expect(await reaches(SHOP, "db:8080")).toBe(true);
});

it("keeps published ports, Ingresses and the API's proxy open", async () => {
  for (const { address } of nodes) {
    expect(await reaches(BLOG, `${address}:8497`)).toBe(true);
    for (const port of [80, 8497]) {
      const get = () => run("curl", ["-sfm3", "-H", "Host: closed.test", `http://${address}:${port}/`]);
      await expect.poll(get, { timeout: 60_000 }).toMatchObject({ code: 0 });
    }
  }
  const [db] = await livePods("app.kubernetes.io/name=db", SHOP);
  await kubectl("get", "--raw", `/api/v1/namespaces/${SHOP}/pods/${db.metadata.name}:8080/proxy/`);
});

it("admits the first packet of a new pod on another node", async () => {
  expect(await tri(["run", "-f", fileOf(SHOP), "--rm", "-T", "migrate"])).toMatchObject({ code: 0 });
});

it("admits a namespace that an administrator has labelled, such as that of Prometheus", async () => {
  await kubectl("label", "namespace", BLOG, "trireme.dev/reaches-projects=true");
  await blogReachesDb().toBe(true);
  await kubectl("label", "namespace", BLOG, "trireme.dev/reaches-projects-");
  await blogReachesDb().toBe(false);
});

it("admits a project on its network, but a tenant only with an administrator's consent", async () => {
  await apply(BLOG, `services: {web: {${on(1)}}}\nnetworks: {default: {name: ${SHOP}_default, external: true}}`);
  await blogReachesDb().toBe(true);
  expect(await reaches(SHOP, `web.${BLOG}:8080`)).toBe(true);
  const enforce = async (level: string | null): Promise<void> => {
    const patch = JSON.stringify({ data: { "pod-security.enforce": level } });
    await kubectl("-n", "kube-system", "patch", "configmap", "trireme-settings", "--type=merge", "-p", patch);
  };
  onTestFinished(() => enforce(null));
  await enforce("baseline");
  await blogReachesDb().toBe(false);
  await kubectl("label", "namespace", BLOG, `network.trireme.dev/${SHOP}-default=true`);
  await blogReachesDb().toBe(true);
});

it("releases a host that an administrator shares between projects", async () => {
  await apply(BLOG, `services: {web: {${on(1)}, expose: [8080], x-trireme: {host: closed.test/blog, https: false}}}`);
  expect((await projectOf(BLOG)).spec.sharedHosts).toEqual([`${SHOP}/closed.test`]);
});

it("keeps a folder read-only for an edited pod, and shows the edits in the plan", async () => {
  const web = {
    name: "web",
    env: [{ name: "EXTRA", value: "1" }],
    volumeMounts: [{ mountPath: "/site", readOnly: false }],
  };
  const containers = [web, { name: "miner", image: "trireme.local/hello:1", command: ["sleep", "1000"] }];
  await kubectl(
    "-n",
    SHOP,
    "patch",
    "deploy/web",
    "-p",
    JSON.stringify({ spec: { template: { spec: { containers } } } }),
  );
  const write = () => exec(SHOP, "echo $EXTRA; touch /site/new 2>&1; true");
  await expect.poll(write, { timeout: 90_000 }).toMatch(/^1\n.*Read-only file system/);
  const claim = await kubectl("-n", SHOP, "get", "pvc", "-o=jsonpath={.items[0].metadata.name}");
  const imported = await tri(["volume", "import", claim, join(folder, BLOG), "-n", SHOP, "--replace"]);
  expect(imported.stderr).toContain("is read-only");
  expect(readdirSync(site)).toEqual(["index.html"]);

  await kubectl("-n", SHOP, "create", "deployment", "extra", "--image=trireme.local/hello:1", "--replicas=0");
  const lines = await plan();
  for (const added of ["web: container miner", "web: environment EXTRA", "deployment extra:"])
    expect(lines).toContain(`${added} is not in the file, and apply keeps it`);
});

it("gives a folder the mode of the file, and shows it in the Project", async () => {
  const folders = () => expect.poll(() => projectOf(SHOP), { timeout: 30_000 });
  for (const readOnly of [false, true]) {
    await apply(SHOP, readOnly ? shop() : shop().replace(":ro", ""));
    await folders().toMatchObject({ status: { folders: [{ path: site, readOnly }] } });
  }
});
