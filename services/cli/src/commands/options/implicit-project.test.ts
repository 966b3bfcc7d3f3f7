import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { expect, it, onTestFinished, vi } from "vitest";
import { canonicalArguments } from "../conventions.ts";
import { implicitProject } from "./implicit-project.ts";

it("neither deploys to a remote context nor starts a second cluster without an option", () => {
  const dir = mkdtempSync(join(tmpdir(), "tri-up-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const kubeconfig = {
    "current-context": "production",
    contexts: [{ name: "production", context: { cluster: "far", user: "me" } }],
    clusters: [{ name: "far", cluster: { server: "https://192.0.2.1:6443" } }],
    users: [{ name: "me", user: { token: "x" } }],
  };
  writeFileSync(join(dir, "config"), JSON.stringify(kubeconfig));
  vi.stubEnv("KUBECONFIG", join(dir, "config"));
  vi.stubEnv("COMPOSE_FILE", "compose.yaml");
  vi.stubEnv("TRIREME_CLUSTER", undefined);
  const up = (...args: string[]) => implicitProject(new Command("up").option("--small").parse(args, { from: "user" }));
  expect(() => up()).toThrow('the current context "production" is not a cluster of this machine');
  expect(up("--small")).toEqual({ file: ["compose.yaml"], cluster: "local" });
});

it("maps the command lines of compose", () => {
  const canonical = (line: string) =>
    canonicalArguments(line.split(" "), ["compose", "up", "logs", "create"]).join(" ");
  expect(canonical("compose -f a -f b up -d")).toBe("up --as-compose --file a --file b -d");
  expect(canonical("compose -p shop logs -f web")).toBe("logs -f web --project-name shop");
  expect(canonical("compose -f a convert")).toBe("compose convert --file a");
  expect(canonical("compose --help")).toBe("compose --help");
  for (const line of ["compose create", "compose kill", "kill"])
    expect(() => canonical(line)).toThrow("docker compose");
});
