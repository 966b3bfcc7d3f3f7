/**
 * Goal: a user without root gets the same local cluster from a Docker engine. Method: default settings on a machine with
 * Debian's docker.io (docker-host.ts). The tests build on each other.
 */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ClusterStatus, ROOT, kubectlPath } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import { BASE_IMAGE, SLOW, asUser, setUpDockerHost } from "./docker-host.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { releaseDir } from "./release.ts";

const PAGE = readFileSync(`${ROOT}/docs/tutorial/README.md`, "utf8");
const SESSION = [...PAGE.matchAll(/```sh\n(.*?)\n```/gs)].flatMap(([, block]) => block!.split("\n"));

const SHOP = "/srv/projects/shop";
const COMPOSE = `services:
  app:
    build: .
    command: [sh, -c, "trap 'sleep 3; touch /kept/saved; exit' TERM; httpd -f -p 80 -h /www & wait"]
    ports: ["\${PORT:-8081}:80"]
    volumes: ["./data:/data", "kept:/kept"]
    develop: { watch: [{ action: sync, path: www, target: /www }] }
volumes: { kept: {} }
`;
const DOCKERFILE = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
COPY www /www
`;
const INGRESS = `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web, namespace: demo }
spec:
  rules:
    - host: demo.localhost
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 8080 } } } }] }
`;

const CONTAINER = "$(docker ps -q)";
const FORWARDER = "$(pgrep -u dev -f 'docker.mjs [f]orward')";
const LEFTOVERS = `docker ps -aq; docker volume ls -q; docker images -q 'trireme-*'; ss -Hltn | sort
  find ~ -path '*/state/trireme*'; echo ${FORWARDER}`;

let lab: Lab, machine: TestMachine, release: string, kubectl: string, before: string;

const ok = (script: string, input = ""): Promise<string> => machine.ok(asUser(script), { ...SLOW, input });
const get = (url: string): Promise<string> => ok(`curl -fsS -m 10 ${url}`);

beforeAll(async () => {
  [lab, release, kubectl] = await Promise.all([openLab("docker"), releaseDir(), kubectlPath()]);
  machine = await lab.container("desktop");
  await setUpDockerHost(machine);
  before = await ok(LEFTOVERS);
});
afterAll(() => lab.close());

describe("from a checkout, with the classic builder", () => {
  it("serves the demo after the first command of the tutorial", async () => {
    const output = await ok(`cd ${ROOT}; DOCKER_BUILDKIT=0 ${SESSION[0]} 2>&1`);
    expect(output).toContain("driver docker");
    expect(await ok(`docker top ${CONTAINER}`)).toContain("/opt/trireme/runtime/containerd-shim-runc-v2");
    expect(await get(output.trim().split("\n").at(-1)!)).toMatch(/^web-/);
    expect(await ok(`${/^export .*/m.exec(output)![0]}; ${kubectl} get nodes`)).toMatch(/node3 +Ready/);
    expect(await get(`-kL '${(await ok("tri ui --no-open")).trim()}'`)).toContain("<html");
  });

  it("listens only on 127.0.0.1, and routes no packet of a neighbour into the cluster", async () => {
    const added = (await ok("ss -Hltnp")).split("\n").filter((line) => line.includes("users:"));
    expect(added.join()).toContain("127.0.0.1:6444");
    expect(added.filter((line) => !line.includes(" 127.0.0.1:"))).toEqual([]);
    expect(await ok(`docker exec ${CONTAINER} ss -Hltn not src 127.0.0.1`)).toBe("");
    expect(await ok(`docker exec ${CONTAINER} cat /proc/sys/net/ipv4/ip_forward`)).toBe("0\n");
  });

  it("connects pods to what the engine's containers reach", async () => {
    expect(await ok(`tri exec web -- wget -qO- http://${machine.address}:3142/Packages`)).toContain("Package: runc");
  });

  it("serves an Ingress at a port that needs no root", async () => {
    const output = await ok("cat >ingress.yaml; tri apply --wait -f ingress.yaml 2>&1", INGRESS);
    expect(output).toContain("port 80 needs root; using port 20080");
    await eventually("it responds", async () => expect(await get("http://demo.localhost:20080/")).toMatch(/^web-/));
    await ok("tri delete -f ingress.yaml");
  });

  it("kills and starts a host", async () => {
    await ok("tri doctor --offline; tri host kill server1");
    const { kubeconfig, servers } = JSON.parse(await ok("tri status -o json")) as ClusterStatus;
    expect(Object.values(servers[0]!.pids).filter(Boolean)).toEqual([]);
    await eventually("the API responds", () => ok(`${kubectl} --kubeconfig ${kubeconfig} get nodes`));
    await ok("tri host start server1");
    await expect(ok("tri host exec node1 -- sh", "exit 7")).rejects.toThrow(": exit 7");
  });

  it("replaces a dead forwarder without a restart, and fails while its port is taken", async () => {
    const container = await ok(`kill -KILL ${FORWARDER}; docker ps -q`);
    await expect(ok("tri status")).rejects.toThrow('the port forwarder of cluster "local" is stopped');
    const occupy = `net.createServer().listen(6443, () => process.exit(child_process.spawnSync("tri", ["up"], { stdio: "inherit" }).status))`;
    await expect(ok(`node -e '${occupy}'`)).rejects.toThrow("6443 (API) is in use");
    expect(await ok("tri up >&2; docker ps -q")).toBe(container);
    expect(await get("127.0.0.1:8080")).toMatch(/^web-/);
  });

  it("runs the rest of the tutorial, which leaves nothing", async () => {
    for (const command of SESSION.slice(1)) await ok(`cd ${ROOT}; ${command}`);
    expect(await ok(LEFTOVERS)).toBe(before);
    expect(await ok("docker images --all --format '{{.Repository}}:{{.Tag}}'")).toBe(`${BASE_IMAGE}\n`);
  });
});

describe("a project outside of the home folder, with BuildKit", () => {
  const inShop = (script: string, input = ""): Promise<string> => ok(`cd ${SHOP}; ${script}`, input);
  const expectData = async (): Promise<void> => {
    await eventually("the page is served", () => get("127.0.0.1:8081"));
    expect(await inShop("tri exec app -- cat /data/host /kept/pod")).toBe("host\npod\n");
  };

  it("passes on credentials, proxies and TRIREME_OFFLINE", async () => {
    const config = JSON.stringify({ auths: { "registry.example": { auth: btoa("robot:s3cret") } } });
    await ok("mkdir -p .docker; cat >.docker/config.json", config);
    const output = await ok("HTTP_PROXY=localhost:3128 HTTPS_PROXY=http://192.0.2.1:3128 tri up --small 2>&1");
    expect(output).toContain("HTTP_PROXY is not used");
    const onHost = (script: string): Promise<string> => ok("tri host exec server1 -- sh", script);
    expect(await onHost("cat $TRIREME_DATA_DIR/docker-config.json")).toBe(`${config}\n`);
    expect(await onHost("cat /proc/$(pgrep -x containerd)/environ")).toContain("HTTPS_PROXY=http://192.0.2.1:3128");
    await ok("TRIREME_OFFLINE=1 tri up");
    await expect(onHost(`curl -sS -m 10 ${machine.address}:3142`)).rejects.toThrow("Failed to connect");
  });

  it("rejects a bind mount that is not shared, until `up` shares it", async () => {
    await ok(`mkdir -p ${SHOP}/{data,www}; docker cp -L ${CONTAINER}:/bin/busybox ${SHOP}`);
    await inShop("cat >compose.yaml; echo built >www/index.html; echo host >data/host", COMPOSE);
    await inShop("cat >Dockerfile", DOCKERFILE);
    await expect(inShop("tri apply")).rejects.toThrow(`${SHOP}/data is not shared`);
    await expect(ok(`tri host exec server1 -- mkdir -p ${SHOP}`)).rejects.toThrow("Read-only file system");
    await inShop("tri up; tri exec app -- sh -c 'echo pod | tee /data/pod /kept/pod'");
    expect(await get("127.0.0.1:8081")).toBe("built\n");
    expect(await inShop("cat data/pod")).toBe("pod\n");
  });

  it("rejects a port that is taken on the machine, also without ss", async () => {
    await expect(inShop("PORT=3142 tri up")).rejects.toThrow("error[port-in-use]");
    await machine.ok("chmod -x /usr/bin/ss");
    await expect(inShop("PORT=3142 tri up")).rejects.toThrow("error[port-in-use]");
    await machine.ok("chmod +x /usr/bin/ss");
  });

  it("syncs files with watch", async () => {
    const pid = await inShop("tri watch --no-up >~/watch.log 2>&1 & echo $!");
    await eventually("it watches", () => ok("grep -i watching watch.log"));
    await inShop("echo synced >www/index.html");
    await eventually("the file arrives", async () => expect(await get("127.0.0.1:8081")).toBe("synced\n"));
    await ok(`kill ${pid}`);
  });

  it("keeps the data through `down`, and through a crash of the container", async () => {
    await inShop("tri exec app -- rm -f /kept/saved");
    expect(await ok(`tri down >&2; docker ps -aq; echo ${FORWARDER}`)).toBe("\n");
    await ok("tri up");
    await expectData();
    expect(await inShop("tri exec app -- ls /kept")).toContain("saved");
    await ok(`docker kill ${CONTAINER}; tri up`);
    await expectData();
  });

  it("reads and writes the user's files, and follows new certificates", async () => {
    await expect(ok("tri backup /tmp/backup")).rejects.toThrow("/tmp/backup is not shared");
    expect(await ok("tri backup saved | grep -o 'AGE-SECRET.*' >key; stat -c %U saved")).toBe("dev\n");
    await ok("tri restore saved --force --recovery-key-file - <key; tri certs rotate --yes; tri get nodes");
    const load = `docker build -qt loaded:1 ${SHOP}; docker save -o image.tar loaded:1; tri image load image.tar`;
    expect(await ok(load)).toContain("loaded onto server1");
  });

  it("restarts with the programs of a release", async () => {
    await ok(`mkdir bin; tar -xf ${release}/*.tar.gz -C bin --strip-components=1`);
    expect(await ok("~/bin/tri up 2>&1")).toContain("the cluster restarts");
    expect(await ok("docker images -q 'trireme-*' | wc -l")).toBe("1\n");
    await expectData();
  });

  it("purges the cluster while its pod runs, but not the shared folder", async () => {
    await ok("tri down --purge");
    expect(await ok(LEFTOVERS)).toBe(before);
    expect(await inShop("cat data/*")).toBe("host\npod\n");
  });

  it("reports a missing volume instead of starting an empty cluster", async () => {
    await ok("tri up --small; tri down; docker volume prune --all --force");
    for (const command of ["tri up", "tri down"]) await expect(ok(command)).rejects.toThrow("does not have the data");
    expect(await ok("tri down --purge")).toContain("no data was deleted");
    expect(await ok(LEFTOVERS)).toBe(before);
  });
});
