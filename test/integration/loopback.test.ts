/**
 * Goal: without privileges and Docker, `tri up` runs three servers that serve clients and survive the loss of the leader.
 * Method: the script `tri`, as the user of the tests. Root runs it once without capabilities, and once as another user on
 * a machine without nats-server.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { containerObstacle } from "@trireme/cli";
import { connect } from "@trireme/grpc-client";
import { findProgram, processIdOf, systemPath } from "@trireme/machine";
import { afterAll, describe, expect, it } from "vitest";
import { type ClusterStatus, ROOT } from "../e2e/cluster.ts";
import { eventually, must, run } from "../e2e/process.ts";

const DEMO = "deploy/examples/demo/compose.yaml";

const SYSTEM_NATS = findProgram("nats-server", systemPath());

/** In a user namespace of its own, a process has another id and no capabilities, but can still read the checkout. */
const AS_USER = `export TRIREME_RUNTIME=system; ${SYSTEM_NATS ? `mount --bind /dev/null ${SYSTEM_NATS}` : ":"}
  exec unshare --user --map-user=1000 --map-group=1000 "$@"`;

const obstacle = containerObstacle();
const CALLERS = obstacle
  ? [{ cause: obstacle.cause, prefix: [], hasNats: findProgram("nats-server") !== undefined }]
  : [
      {
        cause: "root lacks CAP_SYS_ADMIN and CAP_NET_ADMIN",
        prefix: ["setpriv", "--bounding-set=-sys_admin,-net_admin", "--inh-caps=-all"],
        hasNats: true,
      },
      {
        cause: "this user is not root",
        prefix: ["unshare", "--mount", "sh", "-ec", AS_USER, "sh"],
        hasNats: existsSync(`${ROOT}/.tools/bin/nats-server`),
      },
    ];

describe.each(CALLERS)("where $cause", ({ cause, prefix, hasNats }) => {
  const home = mkdtempSync(`${tmpdir()}/trireme-loopback-`);
  const environment = [
    `PATH=${process.env.PATH}`,
    `HOME=${home}`,
    "TRIREME_CLUSTER=loopback",
    `DOCKER_HOST=unix://${home}/none`,
  ];
  // TRIREME_NO_BUILD prevents the download of nats-server.
  const args = (script: string) => [
    "-i",
    ...environment,
    "TRIREME_NO_BUILD=1",
    ...prefix,
    "sh",
    "-c",
    `${script} 2>&1`,
  ];
  const options = { cwd: ROOT, timeoutMs: 170_000 };
  const sh = (script: string): Promise<string> => must("env", args(script), options);
  const failure = async (script: string): Promise<string> => {
    const { code, stdout } = await run("env", args(script), options);
    expect(code, stdout).not.toBe(0);
    return stdout;
  };
  const status = async () => JSON.parse(await sh("./tri status -o json")) as ClusterStatus;
  const alive = (pids: readonly (number | null)[]) =>
    pids.filter((pid) => pid !== null && processIdOf(pid) !== undefined);
  const expectPods = (count: number) =>
    eventually(`${count} pods exist`, async () =>
      expect((await sh("./tri get pods")).match(/^web-/gm)).toHaveLength(count),
    );

  afterAll(async () => {
    await run("env", args("./tri down --purge"), options);
    rmSync(home, { recursive: true });
  });

  it.each(["--wait", "--nodes 1"])("refuses %s before it creates anything, and names the three ways", async (flag) => {
    const output = await failure(`./tri up -f ${DEMO} ${flag}`);
    expect(output).toContain(cause);
    expect(output).toMatch(/root on Linux.*\n.*Docker engine.*\n.*--nodes 0/);
    await failure("./tri kubeconfig");
  });

  it("starts only the servers for the README's first command, and says how to run containers", async () => {
    const output = await sh(`./tri up -f ${DEMO}`);
    const repeated = await sh(`./tri up -f ${DEMO}`);
    for (const text of [output, repeated]) {
      expect(text).toContain(`nothing was deployed, and no container runs: ${cause}`);
      expect(text).toMatch(/is ready at.*down --purge.*root on Linux.*Docker engine/s);
      expect(text).not.toContain("deploying");
    }
    expect(await sh("./tri get namespaces")).not.toContain("demo");
    expect(output).toContain(`driver loopback: servers only, no containers (${cause};`);
    expect(output.includes("running without NATS")).toBe(!hasNats);
    expect(alive((await status()).servers.map(({ pids }) => pids.nats))).toHaveLength(hasNats ? 3 : 0);
    expect(await failure("./tri doctor")).toContain(`no container can run: ${cause}`);
    expect(await failure(`./tri apply -f ${DEMO}`)).toContain("error[no-containers]");
    expect(await failure("./tri host cut server1")).toContain("no network of their own");
  });

  it("serves gRPC, and lists all servers for Prometheus", async () => {
    await using client = connect({ kubeconfig: (await status()).kubeconfig });
    await client.apply(readFileSync(`${ROOT}/deploy/examples/tour/web.yaml`, "utf8"));
    await expectPods(3);
    await eventually("the stores are targets", async () =>
      expect(
        new Set((await sh("./tri metrics prometheus-config --static")).match(/127\.30\.\d+\.\d+:2382/g)).size,
      ).toBe(3),
    );
  });

  it("survives the loss of the leader", async () => {
    const { name, pids } = await eventually("a leader exists", async () => {
      const leader = (await status()).servers.find((server) => server.leader);
      expect(leader).toBeDefined();
      return leader!;
    });
    await sh(`./tri host kill ${name}`);
    expect(alive(Object.values(pids))).toEqual([]);
    await eventually("a write succeeds", () => sh("./tri scale web=4"));
    await expectPods(4);
    await sh(`./tri host start ${name}`);
    expect(alive((await status()).servers.map((server) => server.pids.supervisor))).toHaveLength(3);
  });

  it("keeps its data while it is down, and leaves nothing after a purge", async () => {
    await sh("./tri down && ./tri up");
    await expectPods(4);
    const { balancer, kubeconfig, servers } = await status();
    await sh("./tri down --purge");
    expect(alive([balancer.pid, ...servers.flatMap(({ pids }) => Object.values(pids))])).toEqual([]);
    expect(existsSync(kubeconfig)).toBe(false);
  });
});
