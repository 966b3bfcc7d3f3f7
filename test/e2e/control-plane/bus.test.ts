/**
 * Goal: events are delivered over NATS, each identity receives only its own subjects, and the cluster works without
 * NATS. Method: a subscriber with a node's credentials; all nats-servers stopped during a scaling operation.
 */
import { readFileSync } from "node:fs";
import {
  type PermissionViolation,
  type NatsCredentials,
  type StreamMessage,
  createNatsBus,
  listen,
  podsOnNodeSubject,
  streamCodec,
} from "@trireme/bus";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  applyText,
  CLUSTER,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  livePods,
  settledStatus,
  status,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, run, eventually } from "../process.ts";

const NS = "bus";

/** Connects to the bus with the credentials and certificate of a node's agent. */
async function busOfNode(node: string) {
  const pki = `/var/lib/trireme/${CLUSTER}/hosts/${node}/pki`;
  const read = (file: string): string => readFileSync(`${pki}/${file}`, "utf8");
  const bus = createNatsBus({
    servers: (await status()).servers.map((server) => `${server.address}:4222`),
    tls: () => ({ ca: read("ca.crt"), cert: read("node.crt"), key: read("node.key") }),
    credentials: () => JSON.parse(read("nats-creds/node.json")) as NatsCredentials,
    name: "e2e",
  });
  await eventually("connected to NATS", () => expectThat(bus.status() === "connected", bus.status()));
  return bus;
}

const podOn = (node: string, name: string): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, namespace: ${NS} }
spec:
  nodeName: ${node}
  terminationGracePeriodSeconds: 0
  containers: [{ name: c, image: "trireme.local/hello:1" }]
`;

describe("the bus", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("delivers node1's pods to node1's credentials, rejects node2's subject, and numbers the events", async () => {
    const bus = await busOfNode("node1");
    const seen: StreamMessage[] = [];
    const rejected: PermissionViolation[] = [];
    try {
      listen(bus, podsOnNodeSubject("node1"), streamCodec, (message) => void seen.push(message));
      bus.subscribe(podsOnNodeSubject("node2"), () => seen.push({ kind: "event" } as StreamMessage), {
        onPermissionViolation: (violation) => void rejected.push(violation),
      });
      await eventually("node2's stream is rejected", () => expectThat(rejected.length === 1, "not rejected"));
      await eventually("a bookmark comes each second", () => expectThat(seen.length > 1, `${seen.length} seen`));
      const before = seen.at(-1)!.seq;
      await applyText(podOn("node2", "on-two"));
      await applyText(podOn("node1", "on-one"));
      await eventually("the event of node1's pod", () => {
        expectThat(
          seen.some((message) => message.kind === "event" && message.key === `${NS}/on-one`),
          JSON.stringify(seen.at(-1)),
        );
      });
      expect(seen.at(-1)!.seq).toBeGreaterThan(before);
      expect(seen.filter((message) => message.kind === "event" && message.key === `${NS}/on-two`)).toEqual([]);
      expect(rejected[0]).toEqual({ operation: "subscribe", subject: podsOnNodeSubject("node2") });
    } finally {
      await bus.close();
      await tryKubectl(["delete", "pod", "on-one", "on-two", "-n", NS, "--wait=false"]);
    }
  });

  it("increments the relay's stream counters in the metrics of its server", async () => {
    const counters = async (): Promise<number> => {
      const now = await settledStatus();
      const server = now.servers.find((each) => each.name === now.elections["relay"])!;
      const pki = `/var/lib/trireme/${CLUSTER}/hosts/${server.name}/pki`;
      const admin = `/var/lib/trireme/${CLUSTER}/pki`;
      const tls = ["--cacert", `${pki}/ca.crt`, "--cert", `${admin}/admin.crt`, "--key", `${admin}/admin.key`];
      const text = (await run("curl", ["-sS", ...tls, `https://${server.address}:6445/metrics`])).stdout;
      const rows = [...text.matchAll(/^tri_relay_stream_seq\{[^}]*\} (\d+)$/gm)];
      expectThat(rows.length > 0, `no tri_relay_stream_seq`);
      return rows.reduce((sum, row) => sum + Number(row[1]), 0);
    };
    const before = await eventually("the relay has counters", counters);
    await kubectl("create", "configmap", "counted", "-n", NS);
    await eventually("counted", async () => expectThat((await counters()) > before, "no rise"));
  });

  it("is optional: a scale completes with all NATS servers stopped", async () => {
    await kubectl("create", "deployment", "without-bus", "--image=trireme.local/hello:1", "-n", NS);
    await kubectl("rollout", "status", "deployment/without-bus", "-n", NS, "--timeout=60s");
    const pids = (await status()).servers.map((server) => server.pids.nats);
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    try {
      await kubectl("scale", "deployment", "without-bus", "--replicas=3", "-n", NS);
      await eventually("three Running without NATS", async () => {
        const running = (await livePods("app=without-bus", NS)).filter((pod) => pod.status?.phase === "Running");
        expectThat(running.length === 3, `${running.length} Running`);
      });
    } finally {
      for (const pid of pids) process.kill(pid, "SIGCONT");
    }
  });
});
