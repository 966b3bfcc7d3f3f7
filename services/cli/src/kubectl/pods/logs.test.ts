import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import type { ContainerRef } from "./containers.ts";
import { LogFollower, type LogRequest, printLogs } from "./logs.ts";

function exited(name: string, containerID = "1", phase = "Succeeded"): ContainerRef {
  const status = { phase, containerStatuses: [{ name: "app", containerID, state: { terminated: { exitCode: 0 } } }] };
  return { pod: { metadata: { name, namespace: "ns", uid: name }, status } as Pod, container: "app" };
}

/** Serves one response per request. A number is a line that was written in that second. */
function serve(...responses: (number | Error)[][]) {
  const printed: string[] = [];
  const paths: string[] = [];
  async function* stream(path: string): AsyncGenerator<Buffer> {
    paths.push(path);
    for (const item of responses.shift() ?? []) {
      if (item instanceof Error) throw item;
      yield Buffer.from(`2026-01-01T00:00:0${item}Z ${item}\n`);
    }
  }
  const request: LogRequest = {
    client: { stream },
    query: { tailLines: 5 },
    maxStreams: 5,
    printerFor:
      ({ pod }) =>
      async ({ text }) =>
        void printed.push(pod.metadata.name + text),
  };
  return { request, printed, paths };
}

it("merges logs by time, and reports a failure after the other logs", async () => {
  const { request, printed } = serve([1, 4], [new Error("node down")], [2, 3, 5]);
  await expect(printLogs(request, [exited("a"), exited("b"), exited("c")])).rejects.toThrow("node down");
  expect(printed).toEqual(["a1", "c2", "c3", "a4", "c5"]);
});

it("resumes a broken stream without gaps or duplicates", async () => {
  const { request, printed, paths } = serve([1, 2, new TriremeError("ServiceUnavailable", "closed")], [2, 3]);
  const follower = new LogFollower(request, true);
  follower.update([exited("a")], true);
  await follower.done;
  expect(printed).toEqual(["a1", "a2", "a3"]);
  expect(paths.map((path) => /tailLines|sinceTime/.exec(path)?.[0])).toEqual(["tailLines", "sinceTime"]);
});

it("reads the whole log of a restarted container", async () => {
  const { request, printed, paths } = serve([], [1]);
  const follower = new LogFollower(request, true);
  follower.update([exited("a", "1", "Running")], true);
  follower.update([exited("a", "2")]);
  await follower.done;
  expect(printed).toEqual(["a1"]);
  expect(paths[1]).not.toContain("tailLines");
});
