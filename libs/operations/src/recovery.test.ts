import { HOSTNAME_LABEL } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { SNAPSHOTS } from "@trireme/extensions";
import { TOKEN_SECRET_TYPE, hostRecordName } from "@trireme/pki";
import { expect, it } from "vitest";
import { removeLostMachine } from "./machines.ts";
import type { Api, Progress } from "./port.ts";
import { planRecovery, runRecovery } from "./recovery.ts";

type Stored = { metadata: { name: string; labels?: object }; [field: string]: unknown };

const progress: Progress = { step: (_, work) => work(), note() {} };
const node = (name: string, status: string): Stored => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});

function setUp() {
  const token = (name: string, user: string) => ({ metadata: { name }, data: { "used-by-name": btoa(user) } });
  const annotations = { [SNAPSHOTS]: "00000000@1970-01-01T00:00:00Z" };
  const volume = {
    metadata: { name: "pv", uid: "1", labels: { [HOSTNAME_LABEL]: "lost" }, annotations },
    spec: { claimRef: { namespace: "shop", name: "data" }, nodeAffinity: {} },
    status: { phase: "Bound" },
  };
  const objects: Record<string, Stored[]> = {
    nodes: [node("lost", "Unknown"), node("other", "True")],
    persistentvolumes: [volume],
    configmaps: [{ metadata: { name: hostRecordName("lost") }, data: { role: "node" } }],
    [`secrets type=${TOKEN_SECRET_TYPE}`]: [token("own", "lost"), token("foreign", "other")],
  };
  const writes: string[] = [];
  const patches: unknown[] = [];
  const resource = ({ resource: kind }: { resource: string }) => ({
    async get(name: string) {
      const found = objects[kind]?.find(({ metadata }) => metadata.name === name);
      return found === undefined ? Promise.reject(new TriremeError("NotFound", name)) : structuredClone(found);
    },
    list: async ({ fieldSelector = "" } = {}) => ({
      items: structuredClone(objects[`${kind} ${fieldSelector}`.trim()] ?? []),
    }),
    async patch(name: string, { body }: { body: unknown }) {
      patches.push(body);
      writes.push(`patch ${kind}/${name}`);
      if (kind === "secrets") objects[`secrets type=${TOKEN_SECRET_TYPE}`]!.shift();
    },
    delete: async (name: string) => writes.push(`delete ${kind}/${name}`),
  });
  return { api: { resource } as unknown as Api, objects, volume, writes, patches };
}

it("changes nothing if the node has returned since the plan", async () => {
  const { api, objects, writes } = setUp();
  const plan = await planRecovery(api, "lost", progress);
  objects["nodes"]![0] = node("lost", "True");
  await expect(runRecovery(api, plan, progress, () => {})).rejects.toThrow("is ready");
  expect(writes).toEqual([]);
});

it("does not restore a volume again that another client has restored since the plan", async () => {
  const { api, volume, writes } = setUp();
  const plan = await planRecovery(api, "lost", progress);
  volume.metadata.labels[HOSTNAME_LABEL] = "other";
  await expect(runRecovery(api, plan, progress, () => {})).rejects.toThrow("a volume has left lost");
  expect(writes).toEqual([]);
});

it("deletes the record and spends the tokens of the machine, by the names that a join gives them", async () => {
  const { api, writes } = setUp();
  await removeLostMachine(api, "lost", "node", () => {});
  const record = `delete configmaps/${hostRecordName("lost")}`;
  expect(writes).toEqual(["patch nodes/lost", record, "patch secrets/own", record, "delete nodes/lost"]);
});

it("cordons a lost node first, so that no pod is placed there during its removal", async () => {
  const { api, writes, patches } = setUp();
  await removeLostMachine(api, "lost", "node", () => {});
  expect([writes[0], patches[0]]).toEqual(["patch nodes/lost", { spec: { unschedulable: true } }]);
});

it("marks the lost volumes before it removes the node, and fails if one is not restored", async () => {
  const { api, writes } = setUp();
  const plan = await planRecovery(api, "lost", progress);
  await expect(runRecovery(api, plan, progress, () => {})).rejects.toMatchObject({
    problems: [{ id: "backup-failed" }],
  });
  expect(writes.slice(0, 2)).toEqual(["patch persistentvolumes/pv", "patch nodes/lost"]);
});
