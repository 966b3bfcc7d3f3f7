import type { KubeObject } from "@trireme/api";
import { COMPOSE_MANAGER, IMPORT_READ_ONLY, IMPORT_STATE, PORT_CONFLICT } from "@trireme/extensions";
import { expect, it } from "vitest";
import {
  type Plan,
  cautionsOf,
  deletionsOf,
  isReplaceable,
  isSamePlan,
  obstaclesOf,
  provenRevision,
  titleOf,
  verbOf,
} from "./deploy-plan.ts";
import { convertPasted, loadPasted } from "./pasted-project.ts";

const WEB = "services:\n  web: {image: nginx}\n";
const WITH_DB = `${WEB}  db: {image: store, volumes: [data:/data]}\nvolumes: {data: {}}`;

function planOf(file: string, members: readonly KubeObject[] = []): Plan {
  const conversion = convertPasted(loadPasted({ project: "shop", file, variables: "" }, []), "example.org");
  const { name, objects, inactive } = conversion;
  const claims = members.filter(({ kind }) => kind === "PersistentVolumeClaim");
  const deployed = { members, claims, stored: [], history: [] };
  const writes = deletionsOf(deployed, conversion);
  return { conversion, application: { name, objects, inactive, images: {} }, deployed, writes };
}

const applied = (file: string, metadata: object = {}): KubeObject[] =>
  planOf(file)
    .conversion.objects.slice(1)
    .map((one) => ({
      ...one,
      metadata: { ...one.metadata, managedFields: [{ manager: COMPOSE_MANAGER }], ...metadata },
    }));

it("deletes a removed service, but never deletes or replaces a volume", () => {
  const members = applied(WITH_DB);
  const plan = planOf(WEB, members);
  const deleted = plan.writes.map(({ object }) => object);
  expect(deleted.filter(({ kind }) => kind !== "NetworkPolicy").map(({ metadata }) => metadata.name)).toEqual([
    "db",
    "db",
  ]);
  expect(cautionsOf(plan)).toEqual([
    expect.stringMatching(/^No longer in the file: db\./),
    expect.stringMatching(/^Unused volumes: data\./),
  ]);
  expect(members.filter((one) => !isReplaceable(one)).map(titleOf)).toEqual(["PersistentVolumeClaim data"]);
});

it("ignores what the server maintains, and replaces a failed Job", () => {
  const job = { kind: "Job", metadata: { name: "a" }, spec: { parallelism: 1 } };
  const failed = { ...job, status: { conditions: [{ type: "Failed", status: "True" }] } };
  expect(verbOf(undefined, job)).toBe("create");
  expect(verbOf({ ...job, metadata: { name: "a", resourceVersion: "7" } }, job)).toBe("keep");
  expect(verbOf({ ...job, metadata: { name: "a", labels: { a: "b" } } }, job)).toBe("update");
  expect(verbOf(failed, job)).toBe("replace");
});

it.each([
  [{ [IMPORT_STATE]: "complete" }, 0],
  [{ [IMPORT_STATE]: "pending" }, 1],
  [{ [IMPORT_STATE]: "switching" }, 1],
  [{ [IMPORT_READ_ONLY]: "true" }, 1],
])("a mounted claim with %j causes %d obstacles", (annotations, count) => {
  expect(obstaclesOf(planOf(WITH_DB, applied(WITH_DB, { annotations })))).toHaveLength(count);
});

it("stops for a port conflict, and only shows other warnings", () => {
  const object = { kind: "Service", metadata: { name: "web" } };
  const plan: Plan = {
    ...planOf(WEB),
    writes: [{ verb: "create", object, warnings: [`${PORT_CONFLICT}80 is taken`, "other"] }],
  };
  expect(obstaclesOf(plan)).toEqual(["Service web: 80 is taken; publish another port"]);
  expect(cautionsOf(plan)).toEqual(["Service web: other"]);
});

it("detects a plan that is out of date", () => {
  const plan = planOf(WEB);
  const object = plan.conversion.objects[0]!;
  expect(isSamePlan({ ...plan, writes: [{ verb: "create", object }] }, plan)).toBe(true);
  expect(isSamePlan(plan, planOf(WEB, applied(WITH_DB)))).toBe(false);
  expect(isSamePlan(plan, planOf(WITH_DB))).toBe(false);
  expect(isSamePlan(plan, { ...plan, deployed: { ...plan.deployed, stored: [[1, object]] } })).toBe(false);
});

it("counts the latest revision as good once its services are ready", () => {
  const { application, deployed } = planOf(WEB);
  const latest = { revision: 1, time: "", cause: "", application };
  const provenWith = (availableReplicas: number, outcome?: "failed") => {
    const members = applied(WEB).map((one) => ({
      ...one,
      status: { replicas: 1, updatedReplicas: 1, availableReplicas },
    }));
    return provenRevision({ ...deployed, members, history: [{ ...latest, outcome }] });
  };
  expect(provenWith(1)).toEqual(latest);
  expect(provenWith(0)).toBeUndefined();
  expect(provenWith(1, "failed")).toBeUndefined();
});
