/** Goal: a replacement reports only its own outcome, and overwrites no other request. Method: one fake claim. */
import type { ProblemError } from "@trireme/base";
import { expect, it } from "vitest";
import type { Api, Interruptible, Problem } from "./port.ts";
import { moveClaims } from "./replace.ts";

/** The controller ends each request with `phase`, or drops it without one. */
function move(phase: string | undefined, spec = {}, reason?: string) {
  const progress: object = { id: "earlier", phase: "Done", message: "done", reason: "NodeUnavailable" };
  const claim = {
    metadata: { name: "data", resourceVersion: "7" },
    spec,
    status: { phase: "Bound", data: { progress } },
  };
  const patches: unknown[] = [];
  const resource = () => ({
    get: async () => structuredClone(claim),
    list: async () => ({ items: [] }),
    async patch(_: string, { body }: { body: { metadata: object; spec: { replace: object } } }) {
      const { id, ...request } = Object.fromEntries(
        Object.entries(body.spec.replace).filter(([, value]) => value !== null),
      );
      patches.push({ ...body.metadata, request });
      if (phase) claim.status.data.progress = { id, phase, message: "the reason", reason };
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
  expect(patches).toEqual([{ resourceVersion: "7", request: { source: "move", node: "n2", others: ["logs"] } }]);
});

it("fails with its request, and if that has vanished", async () => {
  await expect(move("Failed").done).rejects.toThrow("the reason");
  await expect(move(undefined).done).rejects.toThrow("its outcome is unknown");
});

it.each([
  ["Preparing", "is cancelled, and no data has changed", 1],
  ["Stopping", undefined, 0],
  ["Done", undefined, 0],
])("an interrupt in the phase %s withdraws a move only if no pod has stopped", async (phase, outcome, count) => {
  const replace = { id: "m", source: "move", node: "n2" };
  const status = { data: { progress: { id: "m", phase } } };
  const patches: unknown[] = [];
  const resource = () => ({
    get: async () => ({ metadata: { name: "data", resourceVersion: "7" }, spec: { replace }, status }),
    patch: async (_: string, { body }: { body: object }) => patches.push(body),
  });
  const cancel: Interruptible = async (_state, _work, own) => (await own!()) as never;
  const said = await moveClaims({ resource } as unknown as Api, "shop", ["data"], "n2", () => {}, cancel);
  expect(said).toEqual(outcome && expect.stringContaining(outcome));
  const withdrawal = { metadata: { resourceVersion: "7" }, spec: { replace: { id: "" } } };
  expect(patches).toMatchObject(Array.from({ length: count }, () => withdrawal));
});

it("leaves the request of another client", async () => {
  const { done, patches } = move("Done", { replace: { id: "other", source: "move", node: "n1" } });
  await expect(done).rejects.toThrow("is busy");
  expect(patches).toEqual([]);
});

it("selects the fix by the reason of its own failure", async () => {
  const fixOf = (reason?: string): Promise<unknown> =>
    move("Failed", {}, reason).done.catch((error: ProblemError<Problem>) => error.problems[0]!.fix);
  const general = await fixOf("OfLaterRelease");
  expect(await fixOf("NodeUnavailable")).toContain("tri volume restore data -p shop --node NAME");
  expect(await fixOf("NoKeptData")).toMatch(/short of disk space.*`tri volume snapshots data -p shop`/);
  expect(await fixOf()).toBe(general);
});
