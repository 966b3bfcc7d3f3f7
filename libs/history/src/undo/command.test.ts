import { expect, it } from "vitest";
import { CHANGE_PATH } from "../changes.ts";
import { lastCommand } from "./command.ts";
import type { Send } from "./types.ts";

/** Serves a history in which the caller has created these objects, newest first. An id is an index. */
function historyOf(...objects: { kind: string; spec: object }[]): Send {
  const entries = objects.map(({ kind }, id) => {
    return { id: String(id), verb: "create", user: "ann", object: { apiVersion: "trireme.dev/v1", kind } };
  });
  return async (method, path) => {
    if (method === "POST") return { status: { userInfo: { username: "ann" } } };
    return path.startsWith(CHANGE_PATH) ? { after: objects[Number(path.split("=")[1])] } : { entries, problems: [] };
  };
}

it("skips verifications, but not clones, in the search for the last command", async () => {
  const verification = { kind: "ProjectClone", spec: { verify: true } };
  const restore = { kind: "ProjectRestore", spec: {} };
  expect(await lastCommand(historyOf(verification, verification, restore))).toBe("2c");
  expect(await lastCommand(historyOf(verification))).toBeUndefined();
  expect(await lastCommand(historyOf({ kind: "ProjectClone", spec: {} }, restore))).toBe("0c");
});
