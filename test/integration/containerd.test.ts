// Goal: containerd runs only the plugins that a node needs, so an image cannot reach the others. Method: the installed
// containerd with a node's configuration, and an image whose labels address the restart monitor.
import { cpSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { sleep } from "@trireme/base";
import { COPY_FOLDER, COPY_TOOLS, TASK_MARKER } from "@trireme/contracts";
import { POD_FQDN } from "@trireme/contracts";
import { inspectPrograms, isOlder, processIdOf, writePidFile } from "@trireme/machine";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import { type NodeHost, busyboxImage, createNodeHost } from "./node-host.ts";

const POD_CIDR = "10.244.209.0/24";
/** The restart monitor lists the containers every 10 s. */
const MONITOR_MS = 12_000;

/** The plugins of 1.6, 1.7 and 2.1 that the CRI, the agent and `ctr` use or depend on. NRI is off by its own setting. */
const ALLOWED = [
  /^(content|cri|event|gc|lease|metadata|nri|podsandbox|runtime|sandbox|service|shim|streaming|transfer|warning)\./,
  /^(differ.v1.walking|image-verifier.v1.bindir|snapshotter.v1.overlayfs)$/,
  /^grpc.v1.(containers|content|cri|diff|events|images|introspection|leases|namespaces)$/,
  /^grpc.v1.(snapshots|streaming|tasks|transfer|version)$/,
];

const hasUserNamespaces = inspectPrograms("node").every(
  ({ name, found }) =>
    !(name === "containerd" && isOlder(found!, [2, 0])) && !(name === "runc" && isOlder(found!, [1, 2])),
);

describe("a node's containerd", () => {
  let host: NodeHost;
  let agent: Agent;

  beforeAll(async () => {
    host = await createNodeHost(209, POD_CIDR);
  });
  afterAll(async () => {
    await agent?.kill();
    host?.destroy();
  });

  it("loads only the allowed plugins", () => {
    const rows = [...host.ctr("plugins", "ls").matchAll(/^io\.containerd\.(\S+) +(\S+) +\S+ +(\S+)/gm)];
    const ids = rows.map(([, type, name]) => `${type}.${name}`);
    expect(ids).toContain("grpc.v1.cri");
    expect(ids.filter((id) => !ALLOWED.some((one) => one.test(id)))).toEqual([]);
    expect(rows.filter((row) => row[3] === "error").map(([line]) => line)).toEqual([]);
  });

  it("runs no program that the labels of an image name", async () => {
    const image = "local.test/hostile:1";
    const program = `${host.dir}/program`;
    writeFileSync(program, '#!/bin/sh\n: >"$0.ran"\n', { mode: 0o755 });
    const labels = { "containerd.io/restart.status": "running", "containerd.io/restart.loguri": `binary://${program}` };
    writeFileSync(`${host.dir}/hostile.tar`, await busyboxImage(image, { labels }));
    host.ctr("images", "import", `${host.dir}/hostile.tar`);
    agent = new Agent(host, POD_CIDR);
    agent.send({ op: "listed" });
    await agent.ready();
    agent.send({ op: "put", pod: podOf("hostile", { image, command: ["true"] }, { restartPolicy: "Never" }) });
    await expect.poll(() => agent.statuses.get("hostile")?.phase).toBe("Succeeded");
    await sleep(MONITOR_MS);
    expect(existsSync(`${program}.ran`)).toBe(false);
  });

  it(`${hasUserNamespaces ? "runs" : "refuses"} a pod with hostUsers: false`, async () => {
    const file = `${host.dir}/out/map`;
    const container = {
      command: ["sh", "-c", "cat /proc/self/uid_map >/out/map"],
      volumeMounts: [{ name: "out", mountPath: "/out" }],
    };
    const volumes = [{ name: "out", hostPath: { path: `${host.dir}/out`, type: "DirectoryOrCreate" } }];
    agent.send({ op: "put", pod: podOf("mapped", container, { hostUsers: false, restartPolicy: "Never", volumes }) });
    if (!hasUserNamespaces) {
      await expect.poll(() => JSON.stringify(agent.messages)).toContain("does not support user namespaces");
      return expect(existsSync(file)).toBe(false);
    }
    await expect.poll(() => agent.statuses.get("mapped")?.phase).toBe("Succeeded");
    expect(readFileSync(file, "utf8")).toMatch(/^ +0 +\d{10} +65536\n$/);
    expect(statSync(file).uid).toBe(0);
  });

  it.runIf(hasUserNamespaces)("copies from an image in a user namespace", async () => {
    const tools = `${host.dir}/tools`;
    cpSync("/bin/busybox", `${tools}/busybox`);
    const script = `${COPY_TOOLS}/busybox cp -a "$1" ${COPY_FOLDER}/out/copied`;
    const container = {
      command: [`${COPY_TOOLS}/busybox`, "sh", "-c", script, "sh", "/bin"],
      volumeMounts: [
        { name: "tools", mountPath: COPY_TOOLS },
        { name: "out", mountPath: `${COPY_FOLDER}/out` },
      ],
    };
    const volumes = ["tools", "out"].map((name) => ({ name, hostPath: { path: `${host.dir}/${name}` } }));
    agent.send({ op: "put", pod: podOf("copy", container, { hostUsers: false, restartPolicy: "Never", volumes }) });
    await expect.poll(() => agent.statuses.get("copy")?.phase).toMatch(/Succeeded|Failed/);
    expect(agent.statuses.get("copy")).toMatchObject({
      containerStatuses: [{ state: { terminated: { exitCode: 0 } } }],
    });
    expect(statSync(`${host.dir}/out/copied`).uid).toBe(0);
  });

  it.each([
    ["own", {}, "0 0 2147483647"],
    [
      "chosen",
      { securityContext: { sysctls: [{ name: "net.ipv4.ip_unprivileged_port_start", value: "90" }] } },
      "90 0 2147483647",
    ],
    ["host", { hostNetwork: true }, "1024 1 0"],
  ])(
    "lets any user ping and listen on low ports only by default, in a pod's network: %s",
    async (name, spec, expected) => {
      const container = {
        command: [
          "sh",
          "-c",
          `cd /proc/sys/net/ipv4; echo $(cat ip_unprivileged_port_start ping_group_range) >/out/${name}`,
        ],
        volumeMounts: [{ name: "out", mountPath: "/out" }],
      };
      const volumes = [{ name: "out", hostPath: { path: `${host.dir}/out`, type: "DirectoryOrCreate" } }];
      agent.send({ op: "put", pod: podOf(name, container, { ...spec, restartPolicy: "Never", volumes }) });
      await expect.poll(() => agent.statuses.get(name)?.phase).toBe("Succeeded");
      expect(readFileSync(`${host.dir}/out/${name}`, "utf8").trim()).toBe(expected);
    },
  );

  it("gives a compose service its domain and Docker's marker file", async () => {
    const container = {
      command: ["sh", "-c", "echo $(hostname -f) $(ls /.dockerenv) >/out/compose"],
      volumeMounts: [{ name: "out", mountPath: "/out" }],
    };
    const volumes = [{ name: "out", hostPath: { path: `${host.dir}/out`, type: "DirectoryOrCreate" } }];
    const pod = podOf("mail", container, { restartPolicy: "Never", volumes });
    pod.metadata.annotations = { ...TASK_MARKER, [POD_FQDN]: "mail.shop.test" };
    agent.send({ op: "put", pod });
    await expect.poll(() => agent.statuses.get("mail")?.phase).toBe("Succeeded");
    expect(readFileSync(`${host.dir}/out/compose`, "utf8")).toBe("mail.shop.test /.dockerenv\n");
  });

  it("is terminated for a restart if it has the configuration of an older release", async () => {
    const { containerd, dir } = host;
    const path = `${dir}/containerd/config.toml`;
    writeFileSync(path, readFileSync(path, "utf8").replace(/^disabled_plugins.*\n/m, ""));
    writePidFile(`${dir}/run/containerd.pid`, processIdOf(containerd.pid!)!);
    host.configure();
    expect(readFileSync(path, "utf8")).toContain("disabled_plugins");
    await expect.poll(() => containerd.exitCode).toBe(0);
  });
});
