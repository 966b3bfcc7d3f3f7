import { status as grpc } from "@grpc/grpc-js";
import type { PersistentVolumeClaim } from "@trireme/api";
import { expect, it } from "vitest";
import { expandClaim, expansionTurn } from "./expansion.ts";

const claimOf = (status: object, storage = "2Gi") =>
  ({
    metadata: { name: "data", resourceVersion: "1" },
    spec: { resources: { requests: { storage } } },
    status,
  }) as PersistentVolumeClaim;
const state = (storage: string | null) => ({ allocatedResourceStatuses: { storage } });
const PENDING = { type: "FileSystemResizePending", status: "True" };
const OTHER = { type: "Other", status: "True" };
const FAILED = { type: "NodeResizeError", status: "True", lastTransitionTime: "1970-01-01T00:00:00Z", message: "no" };

/** Returns the written statuses, and then the message of the error. The driver fails with `code`. */
async function expandWith(claim: PersistentVolumeClaim, code?: grpc): Promise<unknown[]> {
  const log: unknown[] = [];
  const patch = async (_: string, { body }: { body: PersistentVolumeClaim }) => {
    expect(body.metadata.resourceVersion).toBe(String(log.push(body.status)));
    return { metadata: { resourceVersion: String(log.length + 1) } };
  };
  const expand = () => (code ? Promise.reject(new Error("no", { cause: { code } })) : Promise.resolve());
  await expandClaim({ patch } as never, claim, { size: "2Gi", now: 0, expand }).catch((error: Error) =>
    log.push(error.message),
  );
  return log;
}

it.each([
  [state("NodeResizePending"), "node"],
  [state("NodeResizeInProgress"), "node"],
  [{ ...state("NodeResizeInfeasible"), conditions: [PENDING] }, "resizer"],
  [{ capacity: { storage: "2048Mi" }, conditions: [PENDING] }, "none"],
  [{ capacity: { storage: "1Gi" }, conditions: [PENDING] }, "node"],
  [{}, "resizer"],
])("with the status %j, the expansion waits for %s", (status, turn) => {
  expect(expansionTurn(claimOf(status), "2Gi")).toBe(turn);
});

it("records the new capacity, and a state only if the resizer uses states", async () => {
  const conditions = [PENDING, OTHER, FAILED];
  const done = { capacity: { storage: "2Gi" }, conditions: [OTHER] };
  expect(await expandWith(claimOf({ conditions }))).toEqual([{}, done]);
  const claim = claimOf({ ...state("NodeResizePending"), conditions });
  expect(await expandWith(claim)).toEqual([state("NodeResizeInProgress"), { ...done, ...state(null) }]);
});

it.each([
  [grpc.INVALID_ARGUMENT, "2Gi", "NodeResizeInfeasible"],
  [grpc.OUT_OF_RANGE, "2Gi", "NodeResizeInfeasible"],
  [grpc.NOT_FOUND, "2Gi", "NodeResizeInfeasible"],
  [grpc.INTERNAL, "3Gi", "NodeResizeInfeasible"],
  [grpc.INTERNAL, "2Gi", "NodeResizeInProgress"],
])("after the code %d with a request for %s, records %s", async (code, request, next) => {
  const log = await expandWith(claimOf({ ...state("NodeResizePending"), conditions: [OTHER] }, request), code);
  expect(log).toEqual([state("NodeResizeInProgress"), { ...state(next), conditions: [OTHER, FAILED] }, "no"]);
});

it("keeps the time of the first failure, and records none while the driver may still be working", async () => {
  const first = { ...FAILED, lastTransitionTime: "2026-01-01T00:00:00Z" };
  const claim = claimOf({ conditions: [{ ...first, message: "earlier" }] });
  expect(await expandWith(claim, grpc.INTERNAL)).toEqual([{}, { conditions: [first] }, "no"]);
  for (const code of [grpc.CANCELLED, grpc.DEADLINE_EXCEEDED, grpc.UNAVAILABLE, grpc.RESOURCE_EXHAUSTED, grpc.ABORTED])
    expect(await expandWith(claim, code)).toEqual([{}, "no"]);
});
