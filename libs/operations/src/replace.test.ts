/** Goal: a replacement reports only its own outcome, and overwrites no other request. Method: one fake claim. */
import type { ProblemError } from "@trireme/base";
import { REPLACE_REQUEST } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { Api, Problem } from "./port.ts";
import { moveClaims } from "./replace.ts";

/** The controller ends each request with `phase`, or drops it without one. */
function move(phase: string | undefined, annotations = {}, failure?: { reason: string; id: string | undefined }) {
  const claim = {
    metadata: { name: "data", resourceVersion: "7", annotations },
    status: { phase: "Bound", conditions: [{ type: "Replaced", reason: "Done", message: "earlier: done" }] },
  };
  const patches: unknown[] = [];
  const resource = () => ({
    get: async () => structuredClone(claim),
    list: async () => ({ items: [] }),
    async patch(_: string, { body }: { body: { metadata: { annotations: Record<string, string> } } }) {
      const { id, ...request } = JSON.parse(body.metadata.annotations[REPLACE_REQUEST]!) as { id: string };
      patches.push({ ...body.metadata, annotations: request });
      if (phase) claim.status.conditions = [{ type: "Replaced", reason: phase, message: `${id}: the reason` }];
      if (failure)
        claim.status.conditions.push({ type: "ReplaceFailed", reason: failure.reason, message: failure.id ?? id });
    },
  });
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  return {
    patches,
    lines,
    done: moveClaims({ resource } as unknown as Api, "shop", ["data", "logs"], "n2", print),
  };
}

it("requests the move for all claims, with a precondition", async () => {
  const { done, lines, patches } = move("Done");
  await done;
  expect(lines.filter((line) => line.startsWith("warning"))).toEqual([]);
  expect(patches).toEqual([{ resourceVersion: "7", annotations: { source: "move", node: "n2", others: ["logs"] } }]);
});

it("fails with its request, and if that has vanished", async () => {
  await expect(move("Failed").done).rejects.toThrow("the reason");
  await expect(move(undefined).done).rejects.toThrow("its outcome is unknown");
});

it("leaves the request of another client", async () => {
  const { done, patches } = move("Done", {
    [REPLACE_REQUEST]: JSON.stringify({ id: "other", source: "move", node: "n1" }),
  });
  await expect(done).rejects.toThrow("is busy");
  expect(patches).toEqual([]);
});

it("selects the fix by the reason of its own failure", async () => {
  const fixOf = (reason: string, id?: string): Promise<unknown> =>
    move("Failed", {}, { reason, id }).done.catch((error: ProblemError<Problem>) => error.problems[0]!.fix);
  const general = await fixOf("OfLaterRelease");
  expect(await fixOf("NodeUnavailable")).toContain("tri volume restore data -n shop --node NAME");
  expect(await fixOf("NodeUnavailable", "earlier")).toBe(general);
});
