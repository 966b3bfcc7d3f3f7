/**
 * Goal: the everyday commands of compose work in a project's folder. Method: one project goes through up, plan, stop,
 * start, watch, converted output and down. A script stands in for the builder.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import {
  type Any,
  CLUSTER,
  ROOT,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  tri,
  tryKubectl,
} from "../cluster.ts";
import { eventually, run, within } from "../process.ts";

const NS = "loop";
const ROLLOUT_MS = 240_000;
const COMPOSE = `
name: ${NS}
services:
  web:
    build: web
    scale: 2
    stop_grace_period: 1s
    environment: { API_TOKEN: "secret-\${TAG:-1}" }
    depends_on: [db]
    develop:
      watch:
        - { action: sync+exec, path: web/site, target: /www/site, ignore: ["*.log"], initial_sync: true, exec: { command: touch /tmp/hook } }
        - { action: sync+restart, path: web/app.conf, target: /www/conf/app.conf }
        - { action: rebuild, path: web/Dockerfile }
  db:
    image: trireme.local/hello:\${TAG:-1}
    stop_grace_period: 1s
    volumes: [data:/data, ./files:/files]
    logging: { driver: local }
  agent: { image: "trireme.local/hello:1", stop_grace_period: 1s, deploy: { mode: global } }
  scaled: { image: "trireme.local/hello:1", stop_grace_period: 1s, x-trireme: { autoscale: { max: 2 } } }
  seed: { image: "trireme.local/hello:1", entrypoint: "true", depends_on: [db], x-trireme: { kind: Job } }
volumes: { data: {} }
`;

/** Builds the archive that the Dockerfile names. */
const BUILDER = `#!/bin/sh
cd "\${0%/*}/.."
case $1 in
  build) cp "$(cat web/Dockerfile).tar" built.tar ;;
  save) cp built.tar "$3" ;;
  version) ;;
  *) exit 1 ;;
esac
`;

let dir: string;
const environment = (): Record<string, string> => ({ PATH: `${dir}/bin:${process.env["PATH"]}` });

function write(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(join(dir, path)), { recursive: true });
  writeFileSync(join(dir, path), content, { mode });
}

async function ok(line: string, env: Record<string, string> = {}) {
  const done = await tri(line.split(" "), { cwd: dir, env: { ...environment(), ...env } });
  expect(done.code, `tri ${line}\n${done.stdout}${done.stderr}`).toBe(0);
  return done;
}

const podsOf = (service: string) => livePods(`app.kubernetes.io/name=${service}`, NS);

/** Waits until a script prints the text in each of the service's pods, which may need a whole rollout first. */
function prints(service: string, script: string, text: string, count = 2): Promise<void> {
  return within(ROLLOUT_MS, `${script} prints ${text}`, async () => {
    const outputs = (await podsOf(service)).map(async ({ metadata }) => {
      const { stdout } = await tryKubectl(["exec", "-n", NS, metadata.name, "-c", service, "--", "sh", "-c", script]);
      return stdout.trim();
    });
    expect(await Promise.all(outputs)).toEqual(Array.from({ length: count }, () => text));
  });
}

beforeAll(async () => {
  dir = mkdtempSync("/tmp/trireme-loop-");
  write("compose.yaml", COMPOSE);
  write("bin/docker", BUILDER, 0o755);
  write("web/Dockerfile", "one");
  write("web/app.conf", "first");
  write("web/site/old.txt", "old");
  mkdirSync(join(dir, "files"));
  const [hello] = await helloImages();
  for (const version of ["one", "two"]) {
    const layers = [
      ...hello!.layers,
      await layerOf([{ type: "file", path: "version", content: Buffer.from(version) }]),
    ];
    write(`${version}.tar`, await packImages([{ ...hello!, name: "loop-web", layers }], process.arch));
  }
  await ensureCluster();
}, 300_000);

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(dir, { recursive: true, force: true });
});

it("starts the folder's project, and prints the report only when it is new", async () => {
  expect((await ok("config --services web")).stdout).toBe("web\ndb\n");
  expect((await ok("build web")).stdout).toBe("web: built\n");
  const first = await ok("up --no-build");
  expect(first.stdout).toMatch(/^db: new, image .*hello:1$/m);
  expect(first.stderr).toContain("logging");
  await prints("db", "echo kept | tee /data/file /files/file", "kept", 1);
  const { stdout, stderr } = await ok("plan", { TAG: "2" });
  expect(stdout).toContain("db: image 1 -> 2\ndb: restarts, with downtime");
  expect(stdout).toContain("web: environment API_TOKEN changed\nweb: restarts, without downtime\n");
  expect(stdout).toContain("web: may change, since a plan does not build its image");
  expect(stdout + stderr).not.toMatch(/secret-|logging/);
}, 300_000);

it("stops and starts services of every kind, with their data and replicas", async () => {
  await ok("scale web=3");
  await ok("stop");
  expect((await livePods("", NS)).filter(({ status }) => status.phase === "Running")).toEqual([]);
  expect((await ok("compose ps")).stdout.match(/Stopped/g)).toHaveLength(4);
  expect((await ok("start web")).stdout).toBe("db: started\nweb: started\n");
  expect(await podsOf("web")).toHaveLength(3);
  await ok("stop db");
  expect((await ok("restart db")).stdout).toBe("db: restarted\n");
  expect(await podsOf("db")).toHaveLength(1);
  expect((await ok("apply")).stdout).toContain("agent: is stopped, and starts\n");
  expect(await podsOf("agent")).not.toEqual([]);
  expect(await podsOf("scaled")).not.toEqual([]);
  await prints("db", "cat /data/file", "kept", 1);
}, 300_000);

it("syncs, restarts and rebuilds while it watches", async () => {
  const env = { ...process.env, ...environment() };
  const watch = spawn(join(ROOT, "tri"), ["watch", "--no-up", "--cluster", CLUSTER], { cwd: dir, env });
  let output = "";
  for (const stream of [watch.stdout, watch.stderr]) stream.on("data", (data: Buffer) => (output += data.toString()));
  onTestFinished(({ task }) => {
    watch.kill("SIGKILL");
    if (task.result?.state === "fail") process.stderr.write(output);
  });
  await prints("web", "cat /www/site/old.txt; ls /tmp/hook", "old/tmp/hook");

  // Editors save by renaming.
  write("web/site/new/.page.swp", "new");
  renameSync(join(dir, "web/site/new/.page.swp"), join(dir, "web/site/new/page"));
  write("web/site/debug.log", "ignored");
  rmSync(join(dir, "web/site/old.txt"));
  await prints("web", "find /www/site -type f", "/www/site/new/page");

  await tryKubectl(["delete", "pods", "-n", NS, "-l", "app.kubernetes.io/name=web"]);
  await prints("web", "cat /www/site/new/page", "new");

  write("web/app.conf", "second");
  await prints("web", "cat /www/conf/app.conf /www/site/new/page", "secondnew");
  write("web/site/new/page", "newer");
  await prints("web", "cat /www/site/new/page", "newer");

  write("web/Dockerfile", "broken");
  await eventually("the build fails", () => expect(output).toContain("error[build-failed]"));
  write("web/Dockerfile", "two");
  await prints("web", "cat /version; grep /www /proc/mounts", "two");

  watch.kill("SIGINT");
  expect(await once(watch, "exit")).toEqual([0, null]);
  expect(output.match(/error\[.*/g), output).toHaveLength(1);
}, 600_000);

it.each([[[]], [["--server-side"]]])(
  "accepts its converted output from kubectl apply %s",
  async (flags) => {
    const claimsOf = async (): Promise<unknown> =>
      (await getJson("pvc", "-n", NS)).items.map(({ metadata }: Any) => metadata.uid);
    const claims = await claimsOf();
    const converted = await run(join(ROOT, "tri"), ["compose", "convert"], { cwd: dir });
    // kubectl sends the objects one by one, which takes over a minute beside other files on a busy machine.
    const options = { input: converted.stdout, timeoutMs: ROLLOUT_MS };
    const applied = await tryKubectl(["apply", ...flags, "-f", "-"], options);
    expect(applied.code, applied.stderr).toBe(0);
    await kubectl("rollout", "status", "-n", NS, "statefulset/db", "--timeout=90s");
    await prints("db", "cat /data/file /files/file", "kept\nkept", 1);
    await ok("apply");
    await prints("db", "cat /data/file /files/file", "kept\nkept", 1);
    expect(await claimsOf()).toEqual(claims);
  },
  600_000,
);

it("removes only the project with down", async () => {
  await ok("down -v");
  expect(await livePods("", NS)).toEqual([]);
  expect(JSON.parse((await ok("status -o json")).stdout).health.state).not.toBe("Unknown");
}, 300_000);
