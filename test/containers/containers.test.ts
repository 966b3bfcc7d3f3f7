/**
 * Goal: no fault loses acknowledged writes or runs a pod twice, and the cluster always recovers. Machines are killed,
 * restarted or disconnected, one or two at a time. Method: testcontainers starts the three servers and two
 * nodes of deploy/compose.yaml. Throughout, kubectl and gRPC clients write, a client sends requests to a Service
 * through both nodes, and the process lists of both nodes are read twice a second. Each fault is verified.
 * `TRIREME_FAULT` selects one fault.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT, kubectlPath } from "../e2e/cluster.ts";
import { type Load, startLoad, sumOf } from "../e2e/load.ts";
import { expectThat, must, eventually, within } from "../e2e/process.ts";
import { type Access, openAccess } from "./access.ts";
import { lostWrites, parallelRuns } from "./checks.ts";
import { type Compose, readCompose } from "./compose.ts";
import { type Engine, openEngine } from "./engine.ts";
import { FAULTS, affectsNoNode, nodesNotReady } from "./faults.ts";
import { type Roles, injectFault } from "./inject.ts";
import { BRIDGE, type Host, createNetwork, loadImages, removeMachines, startMachine } from "./machines.ts";
import { Observer } from "./observer.ts";
import { watchPods } from "./pod-monitor.ts";
import { MANIFEST, NODE_PORT, STATEFUL_SET } from "./workload.ts";
import { type Writers, startWriters } from "./writers.ts";

const SELECTED = FAULTS.filter(({ name }) => name === (process.env.TRIREME_FAULT ?? name));
expectThat(SELECTED.length > 0, `--fault must be one of: ${FAULTS.map(({ name }) => name).join("; ")}`);
/** Time limit to recover after a fault. A restarted node starts containerd and its pods again. */
const CONVERGED_MS = 60_000;
/**
 * A node becomes NotReady 5 s after its last heartbeat. If the leading controller has not received a heartbeat from the
 * node yet, as after an earlier fault, it takes 40 s from the last Lease renewal. A controller election may add to
 * this.
 */
const NOT_READY_MS = 60_000;
/** Requests per second through each node, on new and on reused connections. The timeout is shorter than a fault. */
const RATES = { fresh: 5, kept: 5, timeoutMs: 5_000 };
/** The suite's own address in the containers' network. */
const OUTSIDE = ".254/24";

describe("faults of machines", () => {
  const dir = mkdtempSync(join(tmpdir(), "trireme-chaos-"));
  const hosts = new Map<string, Host>();
  let engine: Engine | undefined;
  let compose: Compose;
  let access: Access;
  let observer: Observer;
  let writers: Writers;
  let monitor: ReturnType<typeof watchPods>;
  let loads: Load[] = [];
  const of = (role: "server" | "node"): Host[] => [...hosts.values()].filter(({ machine }) => machine.role === role);

  beforeAll(async () => {
    const archive = execFileSync(process.execPath, [join(ROOT, "deploy/images/build-hosts.ts")], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "inherit"],
    }).trim();
    engine = await timed("a Docker engine", openEngine());
    process.env.DOCKER_HOST = engine.url;
    // Disable Ryuk, the testcontainers reaper, which would require a registry pull. The suite removes its own
    // containers, including those of earlier runs.
    process.env.TESTCONTAINERS_RYUK_DISABLED = "true";
    process.env.TESTCONTAINERS_HOST_OVERRIDE = "127.0.0.1";
    const file = readFileSync(join(ROOT, "deploy/compose.yaml"), "utf8");
    compose = readCompose(file, {});
    if (!engine.isPrivate) await removeMachines(compose);
    await Promise.all([timed("images loaded", loadImages(archive)), createNetwork(compose), kubectlPath()]);
    await engine.reach(BRIDGE, compose.network.subnet.replace(/\.\d+\/\d+$/, OUTSIDE));

    const [first] = compose.machines;
    hosts.set(first!.name, await timed(first!.name, startMachine(first!)));
    const others = compose.machines.slice(1);
    const tokens = await timed(
      "tokens",
      Promise.all(others.map(({ role }) => tokenFor(hosts.get(first!.name)!, role))),
    );
    compose = readCompose(
      file,
      Object.fromEntries(others.map(({ name }, i) => [`${name.toUpperCase()}_TOKEN`, tokens[i]!])),
    );
    for (let waiting = compose.machines.slice(1); waiting.length > 0;) {
      const next = waiting.filter(({ after }) => after.every((name) => hosts.has(name)));
      const started = await Promise.all(next.map((machine) => timed(machine.name, startMachine(machine))));
      for (const host of started) hosts.set(host.name, host);
      waiting = waiting.filter(({ name }) => !hosts.has(name));
    }
    const [servers, nodes] = [of("server"), of("node")];
    access = await openAccess(servers[0]!, dir);
    observer = new Observer(access, servers, nodes);
    const applied = must(await kubectlPath(), ["apply", "-f", "-", "--cache-dir", join(dir, "kube-cache")], {
      input: MANIFEST,
      env: { KUBECONFIG: access.kubeconfig },
    });
    await timed("a manifest applied", applied);
    await timed(
      "the cluster is ready",
      within(CONVERGED_MS, "the cluster is ready", () => observer.converged()),
    );
    monitor = watchPods(nodes, STATEFUL_SET);
    const addresses = servers.map(({ address }) => address);
    writers = startWriters(access, addresses, `w${Date.now().toString(36)}`);
    loads = nodes.map(({ address }) => startLoad(`http://${address}:${NODE_PORT}/`, RATES));
  }, 400_000);

  afterAll(async () => {
    monitor?.stop();
    await Promise.all([writers?.stop(), ...loads.map((load) => load.stop())]);
    // A private engine needs no cleanup here: stopping it removes all its containers.
    if (engine?.isPrivate === false && compose !== undefined) await removeMachines(compose);
    await engine?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  /** Maps fault targets to machines: the current leader and followers, and the nodes. */
  async function rolesNow(): Promise<Roles> {
    const { leader, followers } = await observer.roles();
    const nodes = of("node");
    return {
      leader,
      follower: followers[0]!,
      node: nodes[0]!,
      "other-node": nodes[1]!,
    };
  }

  async function results() {
    return sumOf(await Promise.all(loads.map((load) => load.results())));
  }

  it.each(SELECTED)(
    "$name",
    async (fault) => {
      const roles = await within(CONVERGED_MS, "the store has a leader", rolesNow);
      const containers = await within(CONVERGED_MS, "all pods are Ready", () => observer.containers());
      const observed = monitor.observations.length;
      const before = await results();
      const begunAt = Date.now();
      writers.resetCounts();
      const injected = await injectFault(fault, roles);
      const injectedAt = performance.now();
      try {
        for (const target of nodesNotReady(fault)) {
          const node = roles[target];
          await within(NOT_READY_MS, `${node.name} is NotReady`, () => observer.expectNotReady(node));
        }
        const left = injectedAt + fault.seconds * 1000 - performance.now();
        await new Promise((resolve) => setTimeout(resolve, Math.max(0, left)));
      } finally {
        await injected.heal();
      }
      await within(CONVERGED_MS, `the cluster has recovered from: ${injected.what}`, () => observer.converged());
      // Wait for the clients to recover: a request to a dead server may still be pending when a short fault ends.
      await within(CONVERGED_MS, "both clients write again", () => {
        const counts = writers.counts();
        for (const [via, { acknowledged }] of Object.entries(counts)) expectThat(acknowledged > 0, `${via} does not`);
      });

      const acknowledged = new Map(writers.acknowledged);
      const lost = (
        await Promise.all(of("server").map(async (server) => lostWrites(acknowledged, await observer.written(server))))
      ).flat();
      // Poll, because the monitor on a restarted node may start later than the pods.
      await eventually("both pods were observed, and requests were sent", async () => {
        const seen = new Set(monitor.observations.slice(observed).map(({ pod }) => pod));
        expect([...seen].toSorted(), JSON.stringify([...monitor.problems])).toEqual([
          `${STATEFUL_SET}-0`,
          `${STATEFUL_SET}-1`,
        ]);
        expect((await results()).sent - before.sent).toBeGreaterThan(10);
      });
      const twice = parallelRuns(monitor.observations);
      const after = await results();
      expect(lost).toEqual([]);
      expect(twice).toEqual([]);
      if (affectsNoNode(fault)) {
        // Ignore late errors from requests that were sent during the previous fault.
        const late = after.failedSentAt.filter((at) => at >= begunAt).map((at) => new Date(at).toISOString());
        expect(late, after.errors.join("; ")).toEqual([]);
        expect(await observer.containers()).toEqual(containers);
      }
    },
    180_000,
  );

  it("leaves all machines healthy in Docker, without automatic restarts", async () => {
    await eventually("all health checks pass", async () => {
      for (const host of hosts.values()) {
        const { health, restarts } = await host.state();
        expect([host.name, health, restarts]).toEqual([host.name, "healthy", 0]);
      }
    });
  });
});

/** Creates a token as described at the beginning of the compose file. */
async function tokenFor(server: Host, role: string): Promise<string> {
  return (await server.exec("tri", "token", "create", "--role", role)).trim();
}

async function timed<T>(what: string, work: Promise<T>): Promise<T> {
  const start = performance.now();
  const result = await work;
  process.stdout.write(`  ${what.padEnd(30)} ${((performance.now() - start) / 1000).toFixed(1).padStart(5)} s\n`);
  return result;
}
