import { TriremeError } from "@trireme/base";
import { PART_OF_LABEL } from "@trireme/contracts";
import type { Command } from "commander";
import { expect, it, onTestFinished, vi } from "vitest";
import { psCommand } from "./ps.ts";
import { whyCommand } from "./why.ts";

const PROJECTS = ["blog", "shop"];

const ownerReferences = [{ kind: "StatefulSet", name: "web", controller: true }];
const cpu = { name: "cpu", target: { averageUtilization: 70 }, current: { averageUtilization: 35 } };
const SCALED: Readonly<Record<string, object[]>> = {
  pods: [{ metadata: { name: "web-0", namespace: "scaled", ownerReferences }, spec: { containers: [] } }],
  horizontalpodautoscalers: ["web", "unlisted"].map((name) => ({
    metadata: { name, namespace: "scaled" },
    spec: { scaleTargetRef: { name }, minReplicas: 2, maxReplicas: 12, metrics: [{ resource: cpu }] },
    status: { currentReplicas: 4, currentMetrics: [{ resource: cpu }] },
  })),
};

function itemsOf(resource: string, namespace: string): object[] {
  if (resource === "namespaces")
    return PROJECTS.map((name) => ({ metadata: { name, labels: { [PART_OF_LABEL]: name } } }));
  if (namespace === "scaled") return SCALED[resource] ?? [];
  if (resource !== "healthreports" || !PROJECTS.includes(namespace)) return [];
  const applications = [{ name: namespace, state: "Down", since: "2026-01-01T00:00:00Z" }];
  return [{ metadata: { name: namespace }, applications }];
}

const client = {
  resource: ({ resource }: { resource: string }, namespace = "") => ({
    list: async () => ({ items: itemsOf(resource, namespace) }),
    get: () => Promise.reject(new TriremeError("Forbidden", "forbidden")),
  }),
};

vi.mock("../options/access-options.ts", () => ({
  withAccess: (command: unknown) => command,
  withClient: (_: unknown, work: (access: object) => unknown) => work({ client, namespace: "default" }),
}));

const cases = [
  { folder: "shop", args: [], down: ["shop"] },
  { folder: "shop", args: ["-n", "blog"], down: ["blog"] },
  { folder: "shop", args: ["-l", "app=web"], down: ["shop"] },
  { folder: undefined, args: [], down: ["blog", "shop"] },
].flatMap((one) => [psCommand, whyCommand].map((create) => ({ ...one, create, name: create().name() })));

async function outputOf(command: Command, args: string[]): Promise<string> {
  let output = "";
  for (const stream of [process.stdout, process.stderr]) {
    const write = vi.spyOn(stream, "write").mockImplementation((text) => Boolean((output += String(text))));
    onTestFinished(() => write.mockRestore());
  }
  await command.parseAsync(args, { from: "user" });
  return output;
}

it.each(cases)("tri $name $args in the folder of $folder reports $down as down", async (given) => {
  vi.stubEnv("COMPOSE_PROJECT_NAME", given.folder);
  const output = await outputOf(given.create(), given.args);
  expect(output.match(/\w+(?= is down)/g)).toEqual(given.down);
});

it("tri ps shows the range and the reading of each listed service that is autoscaled", async () => {
  const output = await outputOf(psCommand(), ["-n", "scaled"]);
  expect(output.match(/.* replicas.*/g)).toEqual(["web: 4 of 2 to 12 replicas, 35% of 70% CPU"]);
});
