/** Goal: the limits of `tri user add` hold on every path, and take nothing from a project that runs. */
import fs, { readFileSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname } from "node:path";
import {
  type KubeObject,
  NAMESPACES,
  PODS,
  RESOURCEQUOTAS,
  type ResourceQuota,
  SECRETS,
  SERVICEACCOUNTS,
  SERVICES,
  type Secret,
  type ServiceAccount,
  type Service,
} from "@trireme/api";
import { projectStore } from "@trireme/client";
import { BUDGET_KEYS, GRANTS, LOOPBACK_PORTS, REVOCATIONS_PATH, loopbackPortsOf } from "@trireme/contracts";
import { kubeconfigOf } from "@trireme/machine";
import { issue, readCa, sharedFolderOf } from "@trireme/pki";
import { writeSpec } from "@trireme/release";
import { afterAll, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { storeLogin } from "../../services/cli/src/projects/project/logins.ts";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `shop${++count}`)));

const addUser = (user = "alice") => run(`tri user add ${user} -p ${name}`);

function apply(keys: string): Promise<string> {
  writeFileSync("compose.yaml", `services: {web: {image: v1, ${keys}}}`);
  return run("tri apply --detach");
}

const grant = (grants: string) =>
  client.resource(NAMESPACES).patch(name, { type: "merge", body: { metadata: { annotations: { [GRANTS]: grants } } } });

async function loopbackPorts(): Promise<number[]> {
  const { items } = await client.resource<Service>(SERVICES, name).list();
  return items.flatMap(loopbackPortsOf).map(({ port }) => port);
}

it("keeps the ports of an administrator, and adds others on loopback only with a grant", async () => {
  // A new port of a service with pods would wait until they have passed.
  const ports = "scale: 0, ports: [127.0.0.1:5001:80, 5002:80";
  await apply(`${ports}]`);
  expect(await addUser()).toContain("127.0.0.1:5001/TCP, 5002/TCP, 127.0.0.1:5002/TCP");
  await expect(apply(`${ports}, 5003:80]`)).rejects.toThrow("no grant for 5003/TCP");
  await grant("127.0.0.1:5001/TCP,5003/TCP");
  await client.resource(SERVICES, name).delete("web-loopback");
  await apply(`${ports}, 5003:80]`);
  expect(await loopbackPorts()).toEqual([5001, 5002]);
  expect(await run("tri plan")).toContain("No changes.");
  await expect(apply(`${ports}, 127.0.0.1:5004:80]`)).rejects.toThrow("no grant for 127.0.0.1:5004/TCP");

  await grant("127.0.0.1:5003/TCP,127.0.0.1:5004/TCP");
  await addUser("bob");
  await apply(`${ports}, 5003:80, 127.0.0.1:5004:80]`);
  expect(await loopbackPorts()).toEqual([5001, 5004, 5002, 5003]);
});

it("lists the granted ports in each Service that a node relays over IPv6", async () => {
  await addUser();
  await grant("5005/TCP");
  const metadata = { name: "a", annotations: { [LOOPBACK_PORTS]: "127.0.0.1:5005/TCP" } };
  const service = { metadata, spec: { type: "LoadBalancer", ports: [{ port: 5005 }] } };
  const created = await client.resource<KubeObject>(SERVICES, name).create(service);
  expect(created.metadata.annotations).toEqual({ [LOOPBACK_PORTS]: "5005/TCP" });
});

it("lists a user as revoked whose token has ended with its requester", async () => {
  const path = process.env["KUBECONFIG"]!;
  const [, server = ""] = /"(https:.*?)"/.exec(readFileSync(path, "utf8"))!;
  const ca = readCa(sharedFolderOf(dirname(path)), "ca");
  const { cert, key } = await issue({ ca, cn: "boss", o: ["system:masters"], client: true });
  const files = { ca: Buffer.from(ca.cert), cert: Buffer.from(cert), key: Buffer.from(key) };
  writeFileSync("boss.json", kubeconfigOf("test", server, files));
  await run(`tri user add bob -p ${name} --kubeconfig=boss.json`);
  await addUser();
  await client.raw("POST", `${REVOCATIONS_PATH}?user=boss`);
  const list = await run(`tri user list -p ${name}`);
  expect(list).toMatch(/^alice .* active$/m);
  expect(list).toMatch(/^bob .* revoked$/m);
});

const critical = {
  priorityClassName: "system-node-critical",
  restartPolicy: "Never",
  containers: [{ name: "c", image: "v1" }],
};

it.each([
  [
    "192.0.2.9:81/TCP",
    { apiVersion: "v1", kind: "Service", spec: { externalIPs: ["192.0.2.9"], ports: [{ port: 81 }] } },
  ],
  ["5006/TCP", { apiVersion: "v1", kind: "Service", spec: { type: "LoadBalancer", ports: [{ port: 5006 }] } }],
  ["system-node-critical", { apiVersion: "batch/v1", kind: "Job", spec: { template: { spec: critical } } }],
])("releases no object with %s", async (grant, object) => {
  await addUser();
  const store = projectStore(client, name);
  await writeSpec(store, { objects: [{ ...object, metadata: { name: "a" } }] });
  await expect.poll(async () => JSON.stringify(await store.projects.get(name))).toContain(`no grant for ${grant}`);
});

it("counts pods without requests, and admits none with a system priority", async () => {
  await addUser();
  await apply("");
  await expect
    .poll(async () => (await client.resource<ResourceQuota>(RESOURCEQUOTAS, name).get("tri.limits")).status)
    .toMatchObject({ hard: { pods: "50" }, used: { pods: "1", "count/deployments.apps": "1" } });
  const pod = { metadata: { name: "a" }, spec: critical };
  await expect(client.resource<KubeObject>(PODS, name).create(pod)).rejects.toThrow(
    "no grant for system-node-critical",
  );
});

it("sets a budget, keeps it for further users, and warns of a tenant without one", async () => {
  expect(await run(`tri user add alice -p ${name} --memory 512m`)).toContain("memory 512Mi, CPUs 2, disk 20Gi");
  await run(`tri user budget -p ${name} --cpus 0.5 --disk none`);
  await addUser("bob");
  expect(await run(`tri user budget -p ${name}`)).toMatch(/ 0 \/ 512Mi +0 \/ 0.5 +0 \/ unlimited$/m);
  await expect(run(`tri user budget -p ${name} --memory 2`)).rejects.toThrow("at least 32Mi");

  const annotations = Object.fromEntries(Object.values(BUDGET_KEYS).map((key) => [key, null]));
  await client.resource(NAMESPACES).patch(name, { type: "merge", body: { metadata: { annotations } } });
  expect(await addUser("carol")).toContain(`the users of ${name} have no budget`);
});

it("gives the same files another digest after down, and the same one before", async () => {
  const digest = async (): Promise<unknown> => {
    await apply("environment: {PASSWORD: a}");
    return (await projectStore(client, name).projects.get(name)).spec.source?.digest;
  };
  const first = await digest();
  expect(await digest()).toBe(first);
  await run("tri down -f compose.yaml");
  expect(await digest()).not.toBe(first);
});

it("keeps the logins of a project through up and down, beside other pull secrets", async () => {
  const accounts = client.resource<ServiceAccount>(SERVICEACCOUNTS, name);
  const secrets = client.resource<Secret>(SECRETS, name);
  const login = { username: "me", password: "a:b" };
  await client.resource<KubeObject>(NAMESPACES).create({ metadata: { name } });
  for (const registry of ["ghcr.io", "docker.io"]) await storeLogin(client, name, registry, login);
  const imagePullSecrets = [...(await accounts.get("default")).imagePullSecrets!, { name: "own" }];
  await accounts.patch("default", { type: "merge", body: { imagePullSecrets } });
  writeFileSync("compose.yaml", "services: { web: { image: web } }");
  expect(await run("tri up --detach")).toContain(`deploying ${name} to trireme-test at 127.0.0.1:`);
  expect(await run("tri down")).toContain(`removing ${name} from trireme-test at 127.0.0.1:`);
  await run("tri login --remove https://index.docker.io/v1/");
  const file = Buffer.from((await secrets.get("tri.logins")).data![".dockerconfigjson"]!, "base64");
  expect(JSON.parse(String(file))).toEqual({ auths: { "ghcr.io": login } });
  await expect(run("tri login --remove quay.io")).rejects.toThrow("name one of ghcr.io");
  await run("tri login --remove ghcr.io");
  expect((await secrets.list()).items).toEqual([]);
  expect((await accounts.get("default")).imagePullSecrets).toEqual([{ name: "own" }]);
});

it("refuses an empty password on stdin, as from a variable that is not set", async () => {
  const read = fs.readFileSync;
  const spy = vi.spyOn(fs, "readFileSync").mockImplementation((file, how) => (file === 0 ? "\n" : read(file, how)));
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  await expect(run(`tri login ghcr.io -p ${name} -u me --password-stdin`)).rejects.toThrow("the password is empty");
});

it("changes all given settings or none, and suggests the name of a setting", async () => {
  await expect(run("tri cluster set logs.keep-days=3 logs.keep-mb=")).rejects.toThrow("did you mean logs.keep-mib?");
  await expect(run("tri cluster set logs.keep-days=3 logs.keep-mib=x")).rejects.toThrow("must be an integer");
  expect(await run("tri cluster set")).toMatch(/^logs.keep-days +7 \(default\)$/m);
  await run("tri cluster set logs.keep-days=3");
  expect(await run("tri cluster set logs.keep-days")).toContain("logs.keep-days=3");
  expect(await run("tri cluster set logs.keep-days=")).toContain("7 (default)");
});
