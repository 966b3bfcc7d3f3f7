import { PERSISTENTVOLUMES, PODS } from "@trireme/api";
import { expect, it } from "vitest";
import { callerNamed } from "../../testing/fixture.ts";
import { type WriteContext, guardOf } from "./write-context.ts";

it("records the author of a volume's status, but not of a pod's", () => {
  const caller = callerNamed("system:node:n1", "system:nodes");
  const authorOf = (resource: object) =>
    guardOf({ caller, at: { resource }, subresource: "status" } as unknown as WriteContext).author;
  expect(authorOf(PERSISTENTVOLUMES)).toMatchObject({ user: "system:node:n1", bySystem: true });
  expect(authorOf(PODS)).toBeUndefined();
});
