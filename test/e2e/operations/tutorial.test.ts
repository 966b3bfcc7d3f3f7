/** Goal: the tutorial does what it says. Method: follow the page on a closed machine, with default settings. */
import { expect, it, onTestFinished } from "vitest";
import { type Any, CLUSTER } from "../cluster.ts";
import { expectAllTyped, followPage, outputOf } from "../page.ts";
import { eventually } from "../process.ts";
import { SHARED_MOUNTS, openMachine } from "./closed-machine.ts";

it("deploys, scales, updates, rolls back, and survives a machine", { timeout: 900_000 }, async () => {
  const machine = await openMachine(SHARED_MOUNTS, `${CLUSTER.slice(0, 14)}-tutor`);
  onTestFinished(() => machine.close());
  const sh = (script: string): Promise<string> => outputOf(machine.shell, script);
  const serves = (replicas: number, tag: number, lostNode?: string) => () =>
    eventually(`${replicas} pods of version ${tag} serve`, async () => {
      const { items } = JSON.parse(await sh("./tri get pods -n demo -l app.kubernetes.io/name=web -o json"));
      const pods = items.filter(({ spec, status }: Any) => spec.nodeName !== lostNode && status.phase === "Running");
      expect(pods.map(({ spec }: Any) => spec.containers[0].image)).toEqual(
        Array.from({ length: replicas }, () => expect.stringContaining(`hello:${tag}`)),
      );
      expect(await sh("curl -fsS -m 30 http://127.0.0.1:8080/")).toMatch(/^web-/);
    });
  await followPage("docs/tutorial/README.md", machine.shell, {
    after: {
      "Start the application": serves(2, 1),
      "Release a new version": serves(2, 2),
      "Go back": serves(2, 1),
      "Run more pods": serves(4, 1),
      "Switch a machine off": serves(4, 1, "node1"),
    },
  });
});

it("has typed each block of the manual that names this file", expectAllTyped);
