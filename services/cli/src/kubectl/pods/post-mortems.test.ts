import type { ApiClient } from "@trireme/client";
import { HISTORY_PATH } from "@trireme/history";
import { expect, it } from "vitest";
import { formatFailure, latestFailure } from "./post-mortems.ts";

const postMortem = {
  namespace: "shop",
  pod: "db-0",
  container: "db",
  node: "node1",
  labels: {},
  references: [],
  owner: { kind: "StatefulSet", name: "db" },
  startedAt: 10_000,
  finishedAt: 22_000,
  reason: "OOMKilled",
  exitCode: 137,
  signal: "SIGKILL",
  outOfMemory: { limitBytes: 32 * 1024 * 1024 },
  lastLines: ["\u001B[2Jloading"],
  probeFailures: [],
};
const change = {
  type: "change",
  id: "41",
  revision: 41,
  time: 9000,
  verb: "update",
  user: "ann",
  fields: ["spec.template"],
  object: { kind: "StatefulSet", namespace: "shop", name: "db" },
};

async function explain(hasHistory: boolean, fields = change.fields): Promise<string> {
  const raw = async (_: string, path: string) => ({
    status: path.startsWith(HISTORY_PATH) && !hasHistory ? 404 : 200,
    body: Buffer.from(JSON.stringify({ items: [postMortem], entries: [{ ...change, fields }], problems: [] })),
  });
  const { failure } = await latestFailure({ raw } as unknown as ApiClient, [{ namespace: "shop" }]);
  return formatFailure(failure!, (_, text) => text, 52_000, true).join("\n");
}

it("shows the last failure without escape sequences, and the changes before it if the server has a history", async () => {
  const failure = `
  Last failure: container db of pod db-0 on node1, 30s ago
    OOMKilled: exit code 137 (SIGKILL) after 12s
    memory limit: 32Mi
    log: loading`;
  expect(await explain(false)).toBe(failure);
  expect(await explain(true)).toBe(`${failure}

  What changed before it:
    41  43s ago  ann updated statefulset/db: spec.template

  If the newest change is the cause, revert the whole command that made it:
    tri undo 41`);
});

it("suggests a rollback if the configuration of a compose project has changed", async () => {
  const fields = ["spec.template.metadata.annotations[trireme.dev/config-checksum]"];
  expect(await explain(true, fields)).toMatch(/made it:\n {4}tri rollback shop$/);
});
