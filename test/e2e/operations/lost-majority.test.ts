/**
 * Goal: after two of three servers are lost, the commands of docs/reference/recovery.md continue from the third. An application
 * keeps its container and its volume, watches must list again, and the old servers stop when they return. Method: hosts
 * that share only the network; the commands are read from the page.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { removedReason, storeDamage } from "@trireme/machine";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Any, CLUSTER, ROOT, kubectlPath } from "../cluster.ts";
import { Machines, readmeCommands } from "../machines.ts";
import { type Finished, must, run, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-major`;
const DIR = `/var/lib/trireme/${NAME}/hosts`;
const IMAGE = "trireme.local/hello:1";
const WAIT_MS = 120_000;
const machines = new Machines(NAME);
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));

const APPLICATION = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 64Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: app }
spec:
  containers:
    - { name: app, image: ${IMAGE}, volumeMounts: [{ name: data, mountPath: /data }] }
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
`;

const section = readFileSync(join(ROOT, "docs/reference/recovery.md"), "utf8")
  .split(/^## /m)
  .find((one) => one.startsWith("A majority of the servers is lost\n"))!;
const commands = [...section.matchAll(/^tri [^#\n]+/gm)].map(([line]) => line.trim());

/** Types the command of the page that starts with `start` on a host. */
function type(host: string, start: string, more = ""): Promise<Finished> {
  const command = commands.find((one) => one.startsWith(start));
  if (command === undefined) throw new Error(`docs/reference/recovery.md has no command "${start}"`);
  return machines.type({ host, command: `./${command.replace("/root/", `${work}/`)}${more}` });
}

async function kubectl(args: string, input?: string): Promise<string> {
  const env = { KUBECONFIG: `${DIR}/server1/admin.kubeconfig` };
  const words = ["--cache-dir", join(work, "kube-cache"), ...args.split(" ")];
  return must(await kubectlPath(), words, { env, ...(input === undefined ? {} : { input }) });
}

const getJson = async (what: string): Promise<Any> => JSON.parse(await kubectl(`get ${what} -o json`)) as Any;
const containerOfApp = async (): Promise<string> => (await getJson("pod app")).status.containerStatuses[0].containerID;
const listedServers = async (): Promise<string[]> =>
  (await getJson("endpointslice kubernetes")).endpoints.map((one: Any) => one.hostname);

/** Starts a server in the foreground. `--install` would add a service to the machine that runs the tests. */
function start(host: string): Promise<Finished> {
  return machines.type({ host, command: `./tri server --name ${host}` });
}

let before: { container: string; revision: string };
let recoveryKey: string;

beforeAll(async () => {
  await machines.add("server1", "server2", "server3", "node1");
  await machines.follow("A server and a node");
  await machines.follow("Three servers");
  await kubectl("apply -f -", APPLICATION);
  await kubectl("wait pod/app --for=condition=Ready --timeout=120s");
  await kubectl("exec -i app -- tee /data/file", "kept");
  await within(WAIT_MS, "three servers", async () => expect(await listedServers()).toHaveLength(3));
}, 600_000);

afterAll(async () => {
  await machines.purge();
  rmSync(work, { recursive: true });
});

describe("a cluster that loses its majority", { timeout: 400_000 }, () => {
  it("is not recovered while it has one", async () => {
    const done = await type("server1", "tri server recover", " --yes");
    expect(done.stderr).toContain("needs no recovery");
    expect(done.code).not.toBe(0);
  });

  it("replaces the member of the first server when its store is gone", async () => {
    await machines.tri("host", "kill", "server1");
    rmSync(`${DIR}/server1/store`, { recursive: true });
    await machines.tri("host", "start", "server1");
    expect((await start("server1")).stdout).toContain("serves at");
    await within(WAIT_MS, "it votes again", async () => expect(storeDamage(`${DIR}/server1`)).toBeUndefined());
  });

  it("is diagnosed and backed up on the survivor", async () => {
    const container = await containerOfApp();
    await kubectl("create secret generic last --from-literal=value=acknowledged");
    before = { container, revision: (await getJson("secret last")).metadata.resourceVersion };
    await machines.tri("host", "kill", "server2", "server3");
    await within(WAIT_MS, "doctor names the state", async () => {
      expect((await type("server1", "tri doctor")).stdout).toMatch(/majority is lost.*\n.*\n.*\$ tri server recover/);
    });
    const backup = await type("server1", "tri cluster backup");
    expect(backup.stderr).toContain("from the files of server1");
    expect(Number(/at revision (\d+)/.exec(backup.stdout)?.[1])).toBeGreaterThanOrEqual(Number(before.revision));
    recoveryKey = /AGE-SECRET-KEY-1[0-9A-Z]{58}/.exec(backup.stdout)![0];
  });

  it("shows what may be lost, and changes nothing without confirmation", async () => {
    const done = await type("server1", "tri server recover");
    expect(done.stdout).toMatch(/server2 \S+ does not respond/);
    expect(done.stderr).toContain("nothing was changed");
    expect(existsSync(`${DIR}/server1/store.before-recovery`)).toBe(false);
  });

  it("continues from the survivor, and the application keeps its data", async () => {
    const done = await type("server1", "tri server recover", " --yes");
    expect(done.code, done.stderr).toBe(0);
    expect((await start("server1")).stdout).toContain("serves at");
    expect(atob((await getJson("secret last")).data.value)).toBe("acknowledged");
    const watch = `/api/v1/namespaces/default/secrets?watch=true&timeoutSeconds=1&resourceVersion=${before.revision}`;
    await expect(kubectl(`get --raw ${watch}`)).rejects.toThrow("too old resource version");
    // The node receives new pods, so its watches have listed again.
    await kubectl(`run second --image=${IMAGE}`);
    await kubectl("wait pod/second --for=condition=Ready --timeout=120s");
    expect(await kubectl("exec app -- cat /data/file")).toBe("kept");
    expect(await containerOfApp()).toBe(before.container);
  });

  it("stops the old servers when they return", async () => {
    await machines.tri("host", "start", "server2", "server3");
    const started = ["server2", "server3"].map((host) => machines.type({ host, command: "./tri server" }));
    await within(WAIT_MS, "both are marked as removed", async () => {
      for (const host of ["server2", "server3"]) expect(removedReason({ dir: `${DIR}/${host}` }), host).toBeDefined();
    });
    expect(await listedServers()).toEqual(["server1"]);
    await machines.tri("host", "kill", "server2", "server3");
    await Promise.all(started);
  });

  it("accepts an emptied machine as a new server", async () => {
    await machines.tri("host", "start", "server2");
    rmSync(`${DIR}/server2`, { recursive: true });
    expect((await type("server1", "tri cluster token create")).code).toBe(0);
    const joining = readmeCommands("Three servers").find(({ host }) => host === "server2")!;
    expect((await machines.type(joining)).stdout).toContain("has joined");
    await within(WAIT_MS, "two servers", async () => expect(await listedServers()).toEqual(["server1", "server2"]));
  });

  it("has left a backup that can be restored", async () => {
    const target = ["--data-dir", join(work, "restored"), "--name", "other", "--address", "127.0.0.1"];
    const args = ["restore", join(work, "before-recovery.backup"), "--recovery-key-file", "-", ...target];
    const done = await run(join(ROOT, "tri"), args, { cwd: ROOT, input: recoveryKey, timeoutMs: WAIT_MS });
    expect(done.stdout, done.stderr).toContain("is restored");
  });
});
