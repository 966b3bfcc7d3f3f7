import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { RawResponse } from "@trireme/client";
import { expect, it } from "vitest";
import type { ContainerRef } from "./containers.ts";
import { LogFollower, type LogRequest, omitUnreachable, printLogs } from "./logs.ts";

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

it("tries the log of a node that counts as lost, and omits it only if the node does not respond", async () => {
  const [overloaded, dead, silent] = ["overloaded", "dead", "silent"].map((nodeName) => {
    const ref = exited(nodeName);
    ref.pod.spec = { nodeName, containers: [] };
    ref.pod.status!.conditions = [{ type: "Ready", status: "False", reason: "NodeNotReady" }];
    return ref;
  });
  async function raw(_method: string, path: string): Promise<RawResponse> {
    if (path.includes("silent")) throw new TriremeError("Timeout", "no response");
    return { status: path.includes("overloaded") ? 200 : 503 } as RawResponse;
  }
  const usual = exited("usual");
  expect(await omitUnreachable({ raw }, [usual, overloaded!, dead!, silent!])).toEqual([usual, overloaded]);
  expect(await omitUnreachable({ raw }, [overloaded!])).toEqual([overloaded]);
  await expect(omitUnreachable({ raw }, [dead!])).rejects.toThrow("is on node dead, which is down");
});

it("resumes a broken stream without gaps or duplicates", async () => {
  const { request, printed, paths } = serve([1, 2, new TriremeError("ServiceUnavailable", "closed")], [2, 3]);
  const follower = new LogFollower(request, true);
  follower.update([exited("a")], true);
  await follower.done;
  expect(printed).toEqual(["a1", "a2", "a3"]);
  expect(paths.map((path) => /tailLines|sinceTime/.exec(path)?.[0])).toEqual(["tailLines", "sinceTime"]);
});

/** Returns a container after its restarts, and a request whose search finds the lines of these seconds. */
function restarted(restartCount: number, request: LogRequest, ...seconds: number[]) {
  const ref = exited("a", String(restartCount));
  ref.pod.status!.containerStatuses![0]!.restartCount = restartCount;
  const readRuns = async () => seconds.map((one) => ({ time: `2026-01-01T00:00:0${one}.000000000Z`, text: `${one}` }));
  return { ref, request: { ...request, readRuns } };
}

it("prints the crashed runs before the present one, and each line once", async () => {
  const served = serve([3, 4]);
  const { ref, request } = restarted(2, served.request, 1, 2, 3);
  await printLogs(request, [ref]);
  expect(served.printed).toEqual(["a1", "a2", "a3", "a4"]);
});

it("follows the runs that have ended between two updates", async () => {
  const served = serve([1], [4]);
  const { ref, request } = restarted(3, served.request, 1, 2, 3);
  const follower = new LogFollower(request, true);
  follower.update([exited("a", "0", "Running")], true);
  follower.update([ref]);
  await follower.done;
  expect(served.printed).toEqual(["a1", "a2", "a3", "a4"]);
});

it("follows no earlier run with --tail 0", async () => {
  const served = serve([4]);
  const { ref, request } = restarted(3, served.request, 1, 2, 3);
  const follower = new LogFollower({ ...request, query: { tailLines: 0 } }, true);
  follower.update([ref], true);
  await follower.done;
  expect(served.printed).toEqual(["a4"]);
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
