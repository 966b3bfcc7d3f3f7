import { setImmediate } from "node:timers/promises";
import type { Pod } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { BACKLOG_COMMAND } from "@trireme/contracts";
import { expect, it } from "vitest";
import { PodPauses } from "../../runtime/pod-pauses.ts";
import { Backlogs } from "./backlogs.ts";

function worker(name: string, metadata = {}): Pod {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "w", uid: "w", controller: true }];
  const annotations = { [BACKLOG_COMMAND]: '["count","jobs"]' };
  return {
    metadata: { namespace: "shop", name, uid: name, annotations, ownerReferences, ...metadata },
    spec: { containers: [{ name: "main" }, { name: "joined" }] },
  };
}

const printed = async (text: string, exitCode = 0) => ({
  exitCode,
  stdout: Buffer.from(text),
  stderr: Buffer.from("password=secret"),
});

/** A node with these pods. `exec` receives the ID of a container, which is `POD.CONTAINER`. */
function nodeWith(pods: readonly Pod[], exec: (id: string) => ReturnType<typeof printed>) {
  const clock = new ManualClock(0);
  const commands: string[] = [];
  const backlogs = new Backlogs({
    pods: { get: (_, name) => pods.find(({ metadata }) => metadata.name === name) },
    cri: {
      execSync(id, words) {
        commands.push(`${id} ${words.join()}`);
        return exec(id);
      },
    },
    pauses: new PodPauses("/none", [], { pathOf: String }),
    clock,
  });
  const running = pods.flatMap(({ metadata: { name, namespace = "" } }) =>
    ["joined", "main"].map((container) => ({
      pod: { namespace, name, uid: name },
      container: { id: `${name}.${container}`, name: container },
    })),
  );
  /** Takes a sample every 2 s, and returns the last one. */
  async function after(seconds: number) {
    for (let passed = 0; passed < seconds; passed += 2) {
      backlogs.sample(running);
      await setImmediate();
      clock.advance(2000);
    }
    return Object.fromEntries(backlogs.sample(running));
  }
  return { after, commands };
}

it.each<readonly [() => ReturnType<typeof printed>, object]>([
  [() => printed("0"), { jobs: 0 }],
  [() => printed("   400\r\n\n"), { jobs: 400 }],
  [() => printed("9".repeat(30)), { jobs: 1e9 }],
  ...["", "-1", "1.5", "1\n2", "(integer) 4", "1".repeat(300)].map(
    (text) => [() => printed(text), { error: "did not print one whole number" }] as const,
  ),
  [() => printed("0", 2), { error: "exited with code 2" }],
  [() => Promise.reject(new TriremeError("Timeout", "secret")), { error: "did not end within 10 s" }],
  [() => Promise.reject(new Error("secret")), { error: "could not be started" }],
])("reports a count or a reason, and never the output: %#", async (exec, backlog) => {
  expect(await nodeWith([worker("a")], exec).after(2)).toEqual({ "shop/a": backlog });
});

it("runs the command every 4 s in the first container of one pod", async () => {
  const { after, commands } = nodeWith([worker("b"), worker("a")], () => printed("5"));
  expect(await after(10)).toEqual({ "shop/a": { jobs: 5 } });
  expect(commands).toEqual(Array.from({ length: 3 }, () => "a.main count,jobs"));
});

it("counts for a workload although a pod of another namespace names the same controller", async () => {
  const { after } = nodeWith([worker("a", { namespace: "evil" }), worker("b")], () => printed("5"));
  expect(await after(10)).toEqual({ "evil/a": { jobs: 5 }, "shop/b": { jobs: 5 } });
});

it("moves on to a pod in which the command works", async () => {
  const { after, commands } = nodeWith([worker("a"), worker("b")], (id) => printed("5", id === "a.main" ? 1 : 0));
  expect(await after(10)).toEqual({ "shop/b": { jobs: 5 } });
  expect(commands.map((line) => line[0])).toEqual(["a", "b", "b"]);
});

it.each([
  ["terminates", { deletionTimestamp: "2027-01-01T00:00:00Z" }],
  ["has no controller", { ownerReferences: [] }],
  ["has no command", { annotations: {} }],
  ["has replaced the running one under its name", { uid: "other" }],
])("runs nothing for a pod that %s", async (_, metadata) => {
  const { after, commands } = nodeWith([worker("a", metadata)], () => printed("5"));
  expect(await after(10)).toEqual({});
  expect(commands).toEqual([]);
});

it("starts no command beside one that hangs, and drops the stale count", async () => {
  let calls = 0;
  const { after } = nodeWith([worker("a"), worker("b")], () => (++calls === 1 ? printed("5") : new Promise(() => {})));
  expect(await after(10)).toEqual({ "shop/a": { jobs: 5 } });
  expect(await after(20)).toEqual({});
  expect(calls).toBe(2);
});
