import type { Pod } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { runReader } from "./earlier-runs.ts";

const CREATED = Date.UTC(2026, 0, 1);
const CRASHED = CREATED + 60_000;

const lastState = { terminated: { exitCode: 1, finishedAt: new Date(CRASHED).toISOString() } };
const pod = {
  metadata: { name: "db-0", namespace: "shop", creationTimestamp: new Date(CREATED).toISOString() },
  status: { containerStatuses: [{ name: "db", lastState }] },
} as Pod;

it.each([
  ["from the pod's creation to its crash", {}, [{ since: CREATED, until: CRASHED + 1000, limit: 10_000 }]],
  ["the last lines of all runs", { tail: 5 }, [{ since: CREATED, limit: 5 }]],
  ["from --since", { since: CRASHED - 5 }, [{ since: CRASHED - 5, until: CRASHED + 1000, limit: 10_000 }]],
  ["from the last printed line", { from: CRASHED - 5 }, [{ since: CRASHED - 5, limit: 10_000 }]],
  ["nothing if the crash precedes --since", { since: CRASHED + 1000 }, []],
  ["nothing for --tail 0", { tail: 0 }, []],
])("searches %s", async (_, { from, since, tail }: { from?: number; since?: number; tail?: number }, expected) => {
  const ranges: object[] = [];
  const raw = async (_method: string, path: string) => {
    const { container, namespace, pod: name, ...range } = Object.fromEntries(new URL(path, "https://a").searchParams);
    expect([namespace, name, container]).toEqual(["shop", "db-0", "db"]);
    ranges.push(Object.fromEntries(Object.entries(range).map(([key, value]) => [key, Number(value)])));
    return { status: 200, body: Buffer.from(JSON.stringify({ lines: [], pods: [], problems: [] })) };
  };
  await runReader({ raw } as unknown as ApiClient, since)({ pod, container: "db" }, { from, tail });
  expect(ranges).toEqual(expected);
});
