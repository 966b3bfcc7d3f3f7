import { TriremeError } from "@trireme/base";
import { TOKEN_SECRET_TYPE, hostRecordName } from "@trireme/pki";
import { expect, it } from "vitest";
import { awaitNodeVerdict, removeLostMachine } from "./machines.ts";
import type { Api } from "./port.ts";

type Stored = { metadata: { name: string; labels?: object }; [field: string]: unknown };

function setUp() {
  const token = (name: string, user: string) => ({ metadata: { name }, data: { "used-by-name": btoa(user) } });
  const objects: Record<string, Stored[]> = {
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
  return { api: { resource } as unknown as Api, writes, patches };
}

it("deletes the record and spends the tokens of the machine, by the names that a join gives them", async () => {
  const { api, writes } = setUp();
  await removeLostMachine(api, "lost", () => {});
  const record = `delete configmaps/${hostRecordName("lost")}`;
  expect(writes).toEqual([
    "patch nodes/lost",
    record,
    "patch secrets/own",
    record,
    "delete leases/apiserver-lost",
    "delete nodes/lost",
  ]);
});

it("cordons a lost node first, so that no pod is placed there during its removal", async () => {
  const { api, writes, patches } = setUp();
  await removeLostMachine(api, "lost", () => {});
  expect([writes[0], patches[0]]).toEqual(["patch nodes/lost", { spec: { unschedulable: true } }]);
});

it.each([
  ["is lost", ["True 1", "True 1", "Unknown 1"]],
  ["renews its Lease", ["True 1", "True 1", "True 2"]],
])("waits until a Ready node %s", async (_, states) => {
  let reads = 0;
  const state = (): string[] => states[Math.max(0, reads - 1)]!.split(" ");
  const resources: Record<string, () => object> = {
    leases: () => ({ spec: { renewTime: state()[1] } }),
    nodes() {
      reads += 1;
      return { status: { conditions: [{ type: "Ready", status: state()[0] }] } };
    },
  };
  const resource = (ref: { resource: string }) => ({ get: async () => resources[ref.resource]!() });
  await awaitNodeVerdict({ resource } as unknown as Api, "n");
  expect(reads).toBe(states.length);
});
