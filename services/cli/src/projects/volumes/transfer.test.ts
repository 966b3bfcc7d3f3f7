import { TriremeError } from "@trireme/base";
import { expect, it, vi } from "vitest";
import { type RunScript, withCopyPod } from "./copy-pod.ts";
import { readDocker } from "./docker.ts";
import { dockerSource } from "./endpoints.ts";
import { RECEIVE, SWITCH } from "./import-scripts.ts";
import { fillVolume, markMove } from "./transfer.ts";

vi.mock("./copy-pod.ts", () => ({ copyPod: vi.fn(), withCopyPod: vi.fn() }));
vi.mock("./docker.ts", async (original) => ({ ...(await original<object>()), readDocker: vi.fn() }));

/** Copies a volume of Docker, and adds the scripts that run to `scripts`. */
function fill(scripts: string[], { startsMeanwhile }: { startsMeanwhile: boolean }): Promise<number> {
  const data = { type: "volume", source: "shop_data" };
  const container = { name: "web", isRunning: false, labels: {}, mounts: [data] };
  const run: RunScript = async (script) => {
    scripts.push(script);
    if (script === RECEIVE) container.isRunning = startsMeanwhile;
    return "";
  };
  vi.mocked(readDocker).mockResolvedValue({ volumes: [data.source], containers: [container as never] });
  vi.mocked(withCopyPod).mockImplementation((_claim, pod, work) => work(run, pod));
  const client = { resource: () => ({ list: async () => ({ items: [] }), patch: vi.fn() }) };
  const options = { isRefresh: false, annotations: {}, workloads: [], progress: { tick() {} } };
  return fillVolume({ client, namespace: "shop", name: "data" } as never, dockerSource(data), options as never);
}

it("keeps a copy from Docker whose container has stayed off", async () => {
  const scripts: string[] = [];
  await fill(scripts, { startsMeanwhile: false });
  expect(scripts).toContain(SWITCH);
});

it("discards a copy from Docker whose container has started during the transfer", async () => {
  const scripts: string[] = [];
  await expect(fill(scripts, { startsMeanwhile: true })).rejects.toThrow("in use by a running Docker container: web");
  expect(scripts).not.toContain(SWITCH);
});

it("marks no claim for a command that was suspended after its check, and has lost the move meanwhile", async () => {
  let resourceVersion = "1";
  const written: object[] = [];
  const claims = {
    get: async () => ({ metadata: { resourceVersion } }),
    async patch(_name: string, { body }: { body: { metadata: { resourceVersion?: string } } }) {
      if ((body.metadata.resourceVersion ?? resourceVersion) !== resourceVersion)
        throw new TriremeError("Conflict", "modified");
      written.push(body);
    },
  };
  const checkLock = async (): Promise<void> => {
    if (resourceVersion !== "1") throw new TriremeError("Conflict", "taken over");
    resourceVersion = "2";
  };
  const claim = { client: { resource: () => claims }, namespace: "shop", name: "data" };
  await expect(markMove(claim as never, "copying", checkLock)).rejects.toThrow("taken over");
  expect(written).toEqual([]);
});
