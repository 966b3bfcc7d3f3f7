import { TriremeError } from "@trireme/base";
import { PART_OF_LABEL } from "@trireme/contracts";
import { expect, it, onTestFinished, vi } from "vitest";
import { psCommand } from "./ps.ts";
import { whyCommand } from "./why.ts";

const PROJECTS = ["blog", "shop"];

function itemsOf(resource: string, namespace: string): object[] {
  if (resource === "namespaces")
    return PROJECTS.map((name) => ({ metadata: { name, labels: { [PART_OF_LABEL]: name } } }));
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

it.each(cases)("tri $name $args in the folder of $folder reports $down as down", async (given) => {
  vi.stubEnv("COMPOSE_PROJECT_NAME", given.folder);
  let output = "";
  for (const stream of [process.stdout, process.stderr]) {
    const write = vi.spyOn(stream, "write").mockImplementation((text) => Boolean((output += String(text))));
    onTestFinished(() => write.mockRestore());
  }
  await given.create().parseAsync(given.args, { from: "user" });
  expect(output.match(/\w+(?= is down)/g)).toEqual(given.down);
});
