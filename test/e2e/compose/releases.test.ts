/**
 * Goal: a bad release never replaces a good one. Method: a site receives 100 requests per second while releases that
 * fail in different ways are applied. Each apply must exit with 1, and no request may fail.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { connect } from "@trireme/grpc-client";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  CLUSTER,
  ROOT,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  status,
  tri,
  triOk,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { BUSYBOX_RATES, expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { type Finished, eventually } from "../process.ts";

const HOME = mkdtempSync(join(tmpdir(), "trireme-releases-"));
const TIMEOUT_MS = 400_000;
const GOOD_CONFIG = { "app.conf": "PORT=8080\n", "index.html": "good" };
const projects = new Set<string>();
let address = "";

const shell = (script: string): string[] => ["sh", "-c", script];
const busybox = (keys: object): object => ({ image: BUSYBOX_IMAGE, stop_grace_period: "1s", ...keys });

/** A web server that reads its port from a mounted file. Its page is a secret, which a node could update in place. */
const site = (port: number, change: object = {}): object =>
  busybox({
    command: shell("set -e; . /etc/app.conf; exec httpd -f -p $$PORT -h /run/secrets"),
    ports: [`${port}:8080`],
    volumes: ["./app.conf:/etc/app.conf:ro"],
    secrets: ["index.html"],
    "x-trireme": { copy_files: true },
    ...change,
  });

/** Returns the folder. */
function write(name: string, project: object, files: object = GOOD_CONFIG): string {
  const folder = join(HOME, name);
  projects.add(name);
  mkdirSync(folder, { recursive: true });
  for (const [file, text] of Object.entries(files)) writeFileSync(join(folder, file), text);
  writeFileSync(
    join(folder, "compose.yaml"),
    JSON.stringify({ ...project, secrets: { "index.html": { file: "index.html" } } }),
  );
  return folder;
}

function apply(name: string, project: object, files?: object, ...args: string[]): Promise<Finished> {
  return tri(["apply", "-f", write(name, project, files), ...args], { timeoutMs: TIMEOUT_MS });
}

async function expectExit(code: number, applying: Promise<Finished>): Promise<string> {
  const done = await applying;
  expect(done.code, done.stdout + done.stderr).toBe(code);
  return done.stdout + done.stderr;
}

const podsOf = (name: string, service: string): Promise<Any[]> => livePods(`app.kubernetes.io/name=${service}`, name);

/** Deploys the good site, and runs `releases` under load. The site's pod must come through untouched. */
async function underLoad(name: string, port: number, releases: () => Promise<void>): Promise<void> {
  await expectExit(0, apply(name, { services: { web: site(port) } }));
  const url = `http://${address}:${port}/`;
  await eventually("the site responds", () => fetchText(url));
  const [before] = await podsOf(name, "web");
  const load = startLoad(url, BUSYBOX_RATES);
  await releases();
  expectNoneFailed(sumOf([await load.stop()]), 100);
  const after = await podsOf(name, "web");
  expect(after.map(({ metadata }) => metadata.uid)).toEqual([before.metadata.uid]);
  expect(after[0].status.containerStatuses[0].restartCount).toBe(0);
}

beforeAll(async () => {
  address = (await ensureCluster()).nodes[0]!.address;
});

afterAll(async () => {
  for (const name of projects) await leaveNamespace(name);
  rmSync(HOME, { recursive: true });
});

describe.concurrent("releases", { timeout: TIMEOUT_MS }, () => {
  it("loses no request to a crash, an early exit, a missing image or a typo in the configuration", () =>
    underLoad("releases-crash", 8_611, async () => {
      const fails = (change: object, files?: object): Promise<string> =>
        expectExit(1, apply("releases-crash", { services: { web: site(8_611, change) } }, files));
      expect(await fails({ command: 'sh -c "sleep 3; exit 1"' })).toContain("rolled back to revision 1");
      // This one listens, and would respond with 404.
      expect(await fails({ command: shell("httpd -p 8080 -h /tmp; echo one; echo two; sleep 3; exit 1") })).toMatch(
        /last log lines:\s+one\s+two/,
      );
      expect(await fails({ command: "true" })).toContain("Exited with code 0");
      expect(await fails({ image: "trireme.local/missing:1" })).toContain("trireme.local/missing:1");
      const typo = fails({}, { "app.conf": "PORT 8080\n", "index.html": "bad" });
      while (!(await Promise.race([typo, sleep(100)]))) expect(await fetchText(`http://${address}:8611/`)).toBe("good");
      expect(await typo).toContain("PORT: not found");
      const { data } = await getJson("secret", "index-html", "-n", "releases-crash");
      expect(Object.values<string>(data).map(atob)).toEqual(["good"]);
    }));

  it("starts a pod after the rollback of a typo in a file of the machine", async () => {
    const project = { services: { web: site(8_610, { "x-trireme": {} }) } };
    await expectExit(0, apply("releases-direct", project));
    const typo = apply("releases-direct", project, { "app.conf": "PORT 8080\n", "index.html": "good" });
    expect(await expectExit(1, typo)).toMatch(/rolled back to revision 1.*old content of \S+app\.conf/);
    await kubectl("delete", "pods", "--all", "-n", "releases-direct");
    await eventually("the new pod serves", async () => expect(await fetchText(`http://${address}:8610/`)).toBe("good"));
  });

  it("loses no request to a release that never listens", () =>
    underLoad("releases-silent", 8_613, async () => {
      // The Service changes as well, to a port on which the old pod does not listen.
      const services = { web: site(8_613, { command: "sleep 1000", ports: ["8613:9999"] }) };
      expect(await expectExit(1, apply("releases-silent", { services }))).toMatch(/not listening[^]*rolled back/);
    }));

  it("loses no request to a release that serves errors, whichever client sends it", () => {
    const name = "releases-errors";
    const environment = { CGI: "#!/bin/sh\nprintf 'Status: 500 X\\r\\n\\r\\n'" };
    const script = 'mkdir -p /site/cgi-bin; cd /site; printf %s "$$CGI" >cgi-bin/index.cgi; chmod +x cgi-bin/*';
    const bad = { services: { web: site(8_617, { environment, command: shell(`${script}; httpd -f -p 8080`) }) } };
    const project = (): Promise<Any> => getJson("project", name, "-n", name);
    const exported = async (): Promise<string> => {
      const file = join(HOME, "release.yaml");
      await expectExit(0, apply(name, bad, GOOD_CONFIG, "--export", file));
      return file;
    };
    const clients = {
      waiting: async () =>
        expect(await expectExit(1, apply(name, bad))).toMatch(/HTTP 500[^]*rolled back to revision 1/),
      async killed() {
        const { generation } = (await project()).metadata;
        const env = { ...process.env, TRIREME_CLUSTER: CLUSTER };
        const child = spawn(join(ROOT, "tri"), ["apply", "-f", write(name, bad)], { env, stdio: "ignore" });
        const exit = once(child, "exit");
        await eventually("the request", async () => expect((await project()).metadata.generation).toBe(generation + 1));
        child.kill("SIGKILL");
        expect(await exit).toEqual([null, "SIGKILL"]);
      },
      kubectl: async () => kubectl("apply", "-f", await exported()),
      async grpc() {
        const client = connect({ kubeconfig: (await status()).kubeconfig });
        await client.apply(readFileSync(await exported()), { force: true }).finally(() => client.close());
      },
    };
    return underLoad(name, 8_617, async () => {
      for (const [i, [client, send]] of Object.entries(clients).entries()) {
        await send();
        await kubectl("wait", `project/${name}`, "-n", name, "--for=condition=Finished", "--timeout=100s");
        const { phase, revisions } = (await project()).status;
        expect([client, phase, revisions.length, revisions.at(-2).outcome]).toEqual([
          client,
          "RolledBack",
          2 * i + 3,
          "failed",
        ]);
      }
    });
  });

  it("loses no request when a StatefulSet becomes a Deployment that has a port that never opens", async () => {
    const name = "releases-kinds";
    await expectExit(0, apply(name, { services: { web: site(8_615, { "x-trireme": { kind: "StatefulSet" } }) } }));
    const url = `http://${address}:8615/`;
    await eventually("the site responds", () => fetchText(url));
    const load = startLoad(url, BUSYBOX_RATES);
    await expectExit(0, apply(name, { services: { web: site(8_615, { ports: ["8616:9229", "8615:8080"] }) } }));
    expectNoneFailed(sumOf([await load.stop()]), 100);
    const { items } = await getJson("deployments,statefulsets", "-n", name);
    expect(items.map(({ spec }: Any) => spec.strategy?.type)).toEqual(["RollingUpdate"]);
  });

  it("runs a task once, keeps a worker running, and returns a service with a volume to its good version", async () => {
    const name = "releases-tasks";
    const project = (store: string, seed = "echo seeded"): object => ({
      services: {
        seed: busybox({ command: shell(seed) }),
        worker: busybox({ command: "sleep 1000" }),
        store: busybox({ command: shell(store), volumes: ["data:/data"] }),
      },
      volumes: { data: {} },
    });
    const good = "echo started >> /data/log; cat /data/log; sleep 1000";
    await expectExit(0, apply(name, project(good)));
    await expectExit(1, apply(name, project("exit 1")));
    expect(await triOk("ps", "-n", name)).toMatch(/seed .*Completed[^]*store .*Running[^]*worker .*Running/);
    expect((await podsOf(name, "seed")).map(({ status }) => status.containerStatuses[0].restartCount)).toEqual([0]);
    expect(await triOk("logs", "-n", name, "store")).toMatch(/started[^]*started/);
    await expectExit(0, tri(["why", "-n", name]));
    expect(await triOk("rollback", name, "--history")).toMatch(/apply +good[^]*apply +failed[^]*rollback to 1 +good/);
    expect(await expectExit(1, apply(name, project(good, "exit 3")))).toContain("Exited with code 3");
  });

  it.each(["Deployment", "StatefulSet"])(
    "repeats the task of a %s for a restart, but not for a new pod",
    async (kind) => {
      const name = `releases-${kind.toLowerCase()}`;
      const services = {
        db: busybox({ command: shell("exec httpd -f -vv -p 8080 -h /tmp"), "x-trireme": { ready_port: 8080 } }),
        seed: busybox({
          command: shell("wget -q db:8080/seed; true"),
          depends_on: { db: { condition: "service_healthy" } },
          "x-trireme": { kind },
        }),
      };
      const runs = async () => (await triOk("logs", "-n", name, "db")).match(/GET \/seed/g)?.length;
      await expectExit(0, apply(name, { services }));
      await triOk("delete", "pod", (await podsOf(name, "seed"))[0].metadata.name, "-n", name);
      await eventually("the new pod has completed", async () => {
        expect(await triOk("ps", "-n", name)).toMatch(/seed .*Completed/);
      });
      await expectExit(0, tri(["logs", "-n", name]));
      expect(await triOk("logs", "seed", "-n", name)).toContain("404");
      expect(await runs()).toBe(1);
      await triOk("restart", "seed", "-n", name);
      expect(await runs()).toBe(2);
    },
  );

  it("stops a worker with its signal before the next starts, and sets up a changed broker again", async () => {
    const name = "releases-worker";
    const report = (text: string): string => `wget -q broker:8080/${text}`;
    const project = (version: number, broker: number): object => ({
      services: {
        broker: busybox({
          command: shell("exec httpd -f -vv -p 8080 -h /tmp"),
          environment: { VERSION: broker },
          "x-trireme": { ready_port: 8080 },
        }),
        topics: busybox({
          command: shell(`${report("topic")}; true`),
          depends_on: { broker: { condition: "service_healthy" } },
        }),
        worker: busybox({
          command: shell(
            `trap 'sleep 3; ${report(`end${version}`)}; exit' USR1; ${report(`start${version}`)}; while :; do sleep 1; done`,
          ),
          init: true,
          stop_signal: "SIGUSR1",
          stop_grace_period: "20s",
          depends_on: { broker: { condition: "service_healthy" } },
        }),
      },
    });
    const received = async (): Promise<string> => {
      const [{ metadata }] = await podsOf(name, "broker");
      return (await kubectl("logs", "-n", name, metadata.name)).match(/topic|(?:start|end)\d/g)!.join(" ");
    };
    await expectExit(0, apply(name, project(1, 1)));
    await expectExit(0, apply(name, project(2, 1)));
    expect(await received()).toMatch(/end1 start2$/);
    await expectExit(0, apply(name, project(2, 2)));
    expect(await received()).toBe("topic");
  });

  it("releases and rolls back on a full node, where a worker's only pod precedes extra replicas", async () => {
    const name = "releases-full";
    const [node] = (await getJson("nodes")).items;
    const { cpu } = node.status.allocatable;
    const cores = Number.parseFloat(cpu) / (cpu.endsWith("m") ? 1000 : 1);
    // The node has room for three such pods.
    const deploy = {
      resources: { reservations: { cpus: (cores * 0.26).toFixed(3) } },
      placement: { constraints: [`node.hostname == ${node.metadata.name}`] },
    };
    const web = (change: object): object =>
      site(8_619, { deploy, "x-trireme": { copy_files: true, autoscale: { min: 4, max: 4 } }, ...change });
    const release = (code: number, services: object): Promise<string> => expectExit(code, apply(name, { services }));
    const running = async (service: string): Promise<string[]> =>
      (await podsOf(name, service)).flatMap((pod) => (pod.status.phase === "Running" ? pod.metadata.name : []));

    await release(0, { web: web({}) });
    const before = await eventually("three replicas run", async () => {
      const pods = await running("web");
      expect(pods).toHaveLength(3);
      return pods;
    });
    const url = `http://${address}:8619/`;
    await eventually("the site responds", () => fetchText(url));
    const load = startLoad(url, BUSYBOX_RATES);
    expect(await release(1, { web: web({ command: "false" }) })).toContain("rolled back to revision 1");
    expect((await running("web")).filter((pod) => before.includes(pod))).toHaveLength(2);

    const next = { web: web({ environment: { VERSION: 2 } }), worker: busybox({ command: "sleep 1000", deploy }) };
    expect(await release(0, next)).toContain("2/4  Running, but 2 more replicas have no room");
    expect(await release(0, next)).toContain("2 more replicas have no room");
    const [worker] = await running("worker");
    await kubectl("delete", "pod", "-n", name, worker!);
    await eventually("the worker runs again", async () => expect(await running("worker")).toHaveLength(1));
    expectNoneFailed(sumOf([await load.stop()]), 100);
  });

  it("applies only the named services, and does not replace a worker by one that ends at once", async () => {
    const name = "releases-named";
    const project = (worker: string, other: string): object => ({
      services: { worker: busybox({ command: worker }), other: busybox({ command: other }) },
    });
    await expectExit(0, apply(name, project("sleep 1000", "sleep 1000")));
    const [before] = await podsOf(name, "other");
    await expectExit(0, apply(name, project("sleep 1001", "false"), GOOD_CONFIG, "worker"));
    expect(await expectExit(1, apply(name, project("true", "sleep 1000")))).toMatch(
      /Exited with code 0[^]*rolled back to revision 2/,
    );
    expect((await podsOf(name, "other")).map(({ metadata }) => metadata.uid)).toEqual([before.metadata.uid]);
  });
});
