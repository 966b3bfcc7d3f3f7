/**
 * `node attackers.ts`: reads one {@link AttackPlan} as a line of JSON, attacks until its standard input ends, and for
 * each further line prints the counts of each attack so far. It is a separate process, so that it does not delay the
 * test's own requests.
 */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { type Interface, createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { type Attack, type StreamAttack, attackWithConnections, attackWithStreams } from "@trireme/fixtures";

/** The target of the attacks and their credentials. */
export interface AttackPlan {
  readonly host: string;
  readonly httpsPort: number;
  readonly grpcPort: number;
  readonly ca: string;
  /** A tenant's token, and the namespace where it may list and create ConfigMaps. */
  readonly token: string;
  readonly namespace: string;
  /** `hold` occupies resources, `work` sends objects that are expensive to process. */
  readonly kind: "hold" | "work";
}

/** Counters for each attack, by attack name. */
export type AttackReport = Readonly<Record<string, Attack["counts"]>>;

/** Attacks that run in another process. */
export interface RunningAttack {
  counts(): Promise<AttackReport>;
  stop(): void;
}

/** Regression cases: objects that used to block a server's event loop for seconds or break Service sync on nodes. */
function costlyObjects({ host, httpsPort, ca, token, namespace }: AttackPlan): Record<string, () => Attack> {
  const create = (group: string, resource: string, object: object | string) => (): Attack =>
    attackWithStreams(
      { host, port: httpsPort, ca, token },
      {
        method: "POST",
        path: `${group}/namespaces/${namespace}/${resource}?dryRun=All`,
        contentType: typeof object === "string" ? "application/yaml" : "application/json",
        body: typeof object === "string" ? object : JSON.stringify(object),
        count: 5,
        isWhole: true,
        reads: true,
      },
    );
  const keys = Array.from({ length: 6000 }, (_, i) => `key${i}`);
  const template = { spec: { restartPolicy: "Never", containers: [{ name: "c", image: "x" }] } };
  const port = { port: 443 };
  return {
    "objects with 6,000 keys": create("/api/v1", "configmaps", {
      metadata: { name: "wide" },
      data: Object.fromEntries(keys.map((key) => [key, ""])),
    }),
    "YAML of 6,000 lines": create(
      "/api/v1",
      "configmaps",
      `metadata: { name: wide }\ndata:\n${keys.map((key) => `  ${key}: ""\n`).join("")}`,
    ),
    "overlong schedules": create("/apis/batch/v1", "cronjobs", {
      metadata: { name: "long" },
      spec: { schedule: `@every ${"1".repeat(20_000)}s`, jobTemplate: { spec: { template } } },
    }),
    "addresses of the cluster": create("/api/v1", "services", {
      metadata: { name: "attacker" },
      spec: { ports: [port], externalIPs: ["10.96.0.10", "::1", "127.0.0.1"] },
    }),
  };
}

/** Resource exhaustion attacks by a tenant's account and by unauthenticated clients. */
function attacksOf({ host, httpsPort, grpcPort, ca, token, namespace }: AttackPlan): Record<string, () => Attack> {
  const unauthenticated = { host, port: httpsPort, ca };
  const tenant = { ...unauthenticated, token };
  const maps = `/api/v1/namespaces/${namespace}/configmaps`;
  const grpc: Omit<StreamAttack, "count"> = {
    method: "POST",
    path: "/trireme.api.v1.ManifestService/Apply",
    contentType: "application/grpc",
    // A gRPC frame header that announces 4096 bytes, which are never sent.
    body: "\0\0\0\u0010\0",
  };
  return {
    "incomplete bodies": () => attackWithStreams(tenant, { method: "POST", path: maps, count: 210, body: "{" }),
    "unread lists": () => attackWithStreams(tenant, { method: "GET", path: maps, count: 480 }),
    watches: () =>
      attackWithStreams(tenant, {
        method: "GET",
        path: `${maps}?watch=true&labelSelector=no`,
        count: 10_000,
        reads: true,
      }),
    "unread watches": () => attackWithStreams(tenant, { method: "GET", path: `${maps}?watch=true`, count: 500 }),
    "grpc messages": () => attackWithStreams({ ...tenant, port: grpcPort }, { ...grpc, count: 210 }),
    "unauthenticated grpc messages": () =>
      attackWithStreams({ ...unauthenticated, port: grpcPort }, { ...grpc, count: 210 }),
    "join bodies": () =>
      attackWithStreams(unauthenticated, { method: "POST", path: "/trireme/v1/join", count: 500, body: "{" }),
    "silent connections": () => attackWithConnections(unauthenticated, "tcp", 2000),
    "idle connections": () => attackWithConnections(unauthenticated, "tls", 2000),
  };
}

/** Starts the attacks of a plan in a separate process. */
export function startAttack(plan: AttackPlan): RunningAttack {
  const child: ChildProcessByStdio<Writable, Readable, null> = spawn(process.execPath, [import.meta.filename], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  child.stdin.write(`${JSON.stringify(plan)}\n`);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async counts() {
      child.stdin.write("\n");
      const line = await lines.next();
      if (line.done === true) throw new Error("the attacker process exited");
      return JSON.parse(line.value) as AttackReport;
    },
    stop: () => void child.kill("SIGKILL"),
  };
}

async function attack(input: Interface): Promise<void> {
  let attacks: Record<string, Attack> | undefined;
  for await (const line of input) {
    if (attacks === undefined) {
      const plan = JSON.parse(line) as AttackPlan;
      const all = plan.kind === "hold" ? attacksOf(plan) : costlyObjects(plan);
      attacks = Object.fromEntries(Object.entries(all).map(([name, begin]) => [name, begin()]));
    } else
      console.log(JSON.stringify(Object.fromEntries(Object.entries(attacks).map(([name, one]) => [name, one.counts]))));
  }
}

if (import.meta.main) {
  await attack(createInterface({ input: process.stdin }));
  process.exit();
}
