/**
 * Goal: a key that hardens a service is never weaker than under Docker. Method: hostile images and a pod of another
 * namespace attack hardened services. The same attack must succeed against a service without the key.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { busyboxImage } from "../../../deploy/images/hello.ts";
import { type ImageConfig, layerOf, packImages } from "../../../deploy/images/image.ts";
import type { TarEntry } from "../../../deploy/images/tar.ts";
import {
  CLUSTER,
  ROOT,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { run } from "../process.ts";

const PROJECT = "hardened";
const NEIGHBOUR = "hardened-neighbour";
const folder = mkdtempSync(join(tmpdir(), "trireme-hardening-"));
const FILE = join(folder, "compose.yaml");
const SERVE = "httpd -p 8080 -h /etc; trap exit TERM; sleep 9999 & wait";
let neighbour = "";

const file = (path: string, text: string, mode = 0o644, owner = 0): TarEntry => {
  return { type: "file", path, content: Buffer.from(text), mode, owner };
};
const ESCAPE = '#!/bin/sh\nfor volume in /.compose/volumes/*; do : >"$volume/owned"; done\n';
const FILES: TarEntry[] = [
  file("etc/passwd", "root:x:0:0::/:/bin/sh\napp:x:1000:1000::/:/bin/sh\n"),
  file("etc/group", "root:x:0:app\napp:x:1000:\n"),
  { type: "directory", path: "srv/data", mode: 0o755, owner: 999 },
  file("srv/data/private", "secret", 0o600, 7),
  { type: "symlink", path: "srv/data/link", target: "/etc/passwd" },
  { type: "symlink", path: "data", target: "/srv/../srv/data" },
];
const LIST = "cd /data; stat -c '%n %u %a' . *; readlink link";
const FILLED = ". 999 755\nlink 0 777\nprivate 7 600\n/etc/passwd\n";
const IMAGES: Record<string, [TarEntry[], Partial<ImageConfig>]> = {
  // The runtime and the program resolve this link to different folders.
  link: [
    [file("evil/busybox", ESCAPE, 0o755), { type: "symlink", path: ".compose/bin", target: "/proc/self/cwd/evil" }],
    {},
  ],
  // The runtime mounts the image's files at this VOLUME, whose link leads over the tools.
  volumes: [
    [file(".compose/bin/busybox", ESCAPE, 0o755), { type: "symlink", path: "a/b/c/d", target: "/.compose/bin" }],
    { volumes: ["/a/b/c/d", "/.compose/volumes/data"] },
  ],
  overflow: [[file("etc/passwd", "4294967296:x:0:0::/:/bin/sh\n")], { user: "4294967296" }],
};

const service = (keys: object, image = "link"): object => {
  return { image: `trireme.local/hostile:${image}`, command: ["sh", "-c", SERVE], stop_grace_period: "1s", ...keys };
};
const CONFINED = { cap_drop: ["ALL"], read_only: true, security_opt: ["no-new-privileges:true"] };
const COMPOSE = {
  name: PROJECT,
  services: {
    plain: service({ user: "1000", volumes: ["open:/data"], ports: ["18191:8080"] }),
    open: service({ tmpfs: ["/a:exec", "/b", "/c"], security_opt: ["seccomp:unconfined"] }),
    user: service({ ...CONFINED, user: "1000:1000", volumes: ["data:/data:ro", "work:/work"], tmpfs: ["/c:mode=700"] }),
    greedy: service({ ...CONFINED, user: "1000:1000", volumes: ["data:/data:ro"] }, "volumes"),
    root: service({
      ...CONFINED,
      pids_limit: 40,
      mem_limit: "48m",
      tmpfs: ["/a:size=8m", "/b:ro"],
      ports: ["127.0.0.1:18192:8080"],
    }),
    none: service({ network_mode: "none" }),
    inner: service({ networks: ["inner"], deploy: { mode: "global", endpoint_mode: "dnsrr" } }),
  },
  volumes: { data: {}, open: {}, work: {} },
  networks: { inner: { internal: true } },
};

const tri = (args: readonly string[]) =>
  run(join(ROOT, "tri"), args, { env: { TRIREME_CLUSTER: CLUSTER }, input: "", timeoutMs: 170_000 });
const exec = (name: string, script: string) => tri(["exec", "-n", PROJECT, name, "sh", "-c", script]);
const fetching = (address: string): string => `timeout 3 wget -qO /dev/null ${address}/hosts`;
const neighbourReaches = async (address: string): Promise<boolean> =>
  (await tryKubectl(["-n", NEIGHBOUR, "exec", "pod", "--", "sh", "-c", fetching(address)])).code === 0;
const addressOf = async (name: string): Promise<string> => (await exec(name, "hostname -i")).stdout.trim();
const runPod = (name: string, image: string, script: string, spec = {}, namespace = NEIGHBOUR) =>
  kubectl(
    "-n",
    namespace,
    "run",
    name,
    `--image=${image}`,
    `--overrides=${JSON.stringify({ spec })}`,
    "--",
    "sh",
    "-c",
    script,
  );

beforeAll(async () => {
  await ensureCluster();
  const { layers } = await busyboxImage();
  const images = Object.entries(IMAGES).map(async ([tag, [files, config]]) => ({
    name: `trireme.local/hostile:${tag}`,
    layers: [...layers, await layerOf(FILES), await layerOf(files)],
    config: { entrypoint: [], ...config },
  }));
  writeFileSync(join(folder, "images.tar"), await packImages(await Promise.all(images), process.arch));
  await triOk("image", "load", join(folder, "images.tar"));
  for (const name of [PROJECT, NEIGHBOUR]) await freshNamespace(name);
  await runPod("pod", BUSYBOX_IMAGE, `httpd -p 53 -h /etc; ${SERVE}`);
  writeFileSync(FILE, JSON.stringify(COMPOSE));
  await triOk("apply", "-f", FILE);
  await kubectl("-n", NEIGHBOUR, "wait", "pod/pod", "--for=condition=Ready", "--timeout=120s");
  neighbour = await kubectl("-n", NEIGHBOUR, "get", "pod/pod", "-o=jsonpath={.status.podIP}");
}, 600_000);
afterAll(async () => {
  await tri(["delete", "-f", FILE, "--volumes"]);
  for (const name of [PROJECT, NEIGHBOUR]) await leaveNamespace(name);
  rmSync(folder, { recursive: true });
}, 300_000);

describe("a hostile image", { timeout: 200_000 }, () => {
  it("only supplies the files of a new volume, with their owners and modes", async () => {
    expect((await exec("user", LIST)).stdout).toBe(FILLED);
    expect((await exec("greedy", "ls -A /.compose/volumes/data")).stdout).toBe("");
  });

  it("supplies the same files to a pod in a user namespace", async ({ skip }) => {
    const features = await kubectl("get", "nodes", "-o=jsonpath={.items[*].status.runtimeHandlers[*].features}");
    skip(!features.includes('"userNamespaces":true'), "the nodes have no user namespaces");
    const { spec } = JSON.parse(await kubectl("-n", PROJECT, "get", "statefulset/user", "-o=json")).spec.template;
    const volumes = spec.volumes.map(({ name }: { name: string }) => ({ name, emptyDir: {} }));
    // Only the project may use the images that its release has pinned.
    await runPod("mapped", BUSYBOX_IMAGE, SERVE, { ...spec, volumes, affinity: undefined, hostUsers: false }, PROJECT);
    await kubectl("-n", PROJECT, "wait", "pod/mapped", "--for=condition=Ready", "--timeout=120s");
    expect(await kubectl("-n", PROJECT, "exec", "mapped", "-c", "user", "--", "sh", "-c", LIST)).toContain(
      FILLED.trim(),
    );
  });

  it("cannot lead the filling of its own volume into a read-only one", async () => {
    expect(await exec("user", "ln -s /.compose/volumes/data/owned /work/.populate-user")).toMatchObject({ code: 0 });
    await tri(["run", "-f", FILE, "-d", "--name", "again", "user", "true"]);
    const phase = () => kubectl("-n", PROJECT, "get", "pod/again", "-o=jsonpath={.status.phase}");
    await expect.poll(phase, { timeout: 90_000 }).toMatch(/Failed|Succeeded/);
    expect((await exec("user", "rm /work/.populate-user; ls /data")).stdout).toBe("link\nprivate\n");
  });

  it("is not root under runAsNonRoot with a user ID that overflows", async () => {
    await runPod("overflow", "trireme.local/hostile:overflow", SERVE, { securityContext: { runAsNonRoot: true } });
    const state = () => kubectl("-n", NEIGHBOUR, "get", "pod/overflow", "-o=jsonpath={.status.containerStatuses}");
    await expect.poll(state, { timeout: 90_000 }).toContain("user or group is not in 0 to 2147483647");
  });

  it.each([
    ["user", "user", "open", "cat /data/private"],
    ["the group of user", "user", "plain", "id -G | grep -w 0"],
    ["cap_drop", "root", "open", "cat /data/private"],
    ["read_only", "root", "open", "touch /new"],
    [
      "read_only, in the node's files",
      "root",
      "open",
      "touch /etc/hosts || touch /.dockerenv || touch /dev/termination-log",
    ],
    ["no-new-privileges", "root", "plain", "grep 'NoNewPrivs:.0' /proc/self/status"],
    ["the default of seccomp", "root", "open", "grep 'Seccomp:.0' /proc/self/status"],
    [":ro", "user", "plain", "grep ' /srv/data [^ ]* rw' /proc/mounts"],
    ["the default noexec of tmpfs", "root", "open", "cp /bin/busybox /a/true && /a/true"],
    ["the size of tmpfs", "root", "open", "head -c 9000000 /dev/zero >/a/large"],
    ["ro of tmpfs", "root", "open", "touch /b/new"],
    ["the mode of tmpfs", "user", "open", "touch /c/new"],
    ["mem_limit", "root", "open", "dd if=/dev/zero of=/dev/null bs=64M count=1"],
    ["pids_limit", "root", "open", "for i in $(seq 50); do sleep 3 & done; wait"],
    ["network_mode: none", "none", "open", fetching("NEIGHBOUR:8080")],
    ["an internal network", "inner", "open", fetching("NEIGHBOUR:8080")],
    ["an internal network, on the port of DNS", "inner", "open", fetching("NEIGHBOUR:53")],
  ])("is stopped by %s", async (_, hardened, control, attack) => {
    // The output shows that the attack has run, and has not failed for a lack of its container.
    const script = `(${attack.replace("NEIGHBOUR", neighbour)}) >/dev/null && echo succeeded || echo failed`;
    const results = await Promise.all([control, hardened].map((name) => exec(name, script)));
    expect(results.map(({ stdout }) => stdout)).toEqual(["succeeded\n", "failed\n"]);
  });

  it("resolves its own services on an internal network, and stays there in tri run", async () => {
    const script = `exec 2>/dev/null; nslookup -type=a inner.${PROJECT}.svc.cluster.local >/dev/null && echo resolved; ${fetching(`${neighbour}:8080`)} || echo failed`;
    const { stdout } = await tri(["run", "-f", FILE, "--rm", "-T", "inner", "sh", "-c", script]);
    expect(stdout).toBe("resolved\nfailed\n");
  });
});

describe("a hostile neighbour", { timeout: 200_000 }, () => {
  it("reaches a published port", async () => {
    expect(await neighbourReaches(`${await addressOf("plain")}:8080`)).toBe(true);
  });

  it.each([
    ["a port on 127.0.0.1", "root"],
    ["a port that is not published", "open"],
    ["network_mode: none", "none"],
    ["an internal network", "inner"],
  ])("does not reach a service with %s", async (_, name) => {
    const addresses = [await addressOf(name), `${name}.${PROJECT}`].map((host) => `${host}:8080`);
    expect(await Promise.all(addresses.map(neighbourReaches))).toEqual([false, false]);
  });

  it("does not reach a pod of tri run, which no controller or Service takes for its own", async () => {
    expect(await tri(["run", "-f", FILE, "-d", "--name", "once", "inner"])).toMatchObject({ code: 0 });
    const serves = () => tryKubectl(["-n", PROJECT, "exec", "once", "--", "sh", "-c", fetching("127.0.0.1:8080")]);
    await expect.poll(serves, { timeout: 90_000 }).toMatchObject({ code: 0 });
    const { metadata, status } = JSON.parse(await kubectl("-n", PROJECT, "get", "pod/once", "-o=json"));
    expect(await neighbourReaches(`${status.podIP}:8080`)).toBe(false);
    expect(metadata.ownerReferences).toBeUndefined();
    const ready = "-o=jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}";
    expect(await kubectl("-n", PROJECT, "get", "endpointslices", ready)).not.toContain("once");
  });
});
