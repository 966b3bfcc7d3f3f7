import type { Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { beforeEach, expect, it, vi } from "vitest";
import { waitFor } from "../../kubectl/objects/follow.ts";
import { exec } from "../../kubectl/pods/exec.ts";
import { type ClaimRef, copyPod, withCopyPod } from "./copy-pod.ts";

vi.mock("../../kubectl/objects/follow.ts", () => ({ waitFor: vi.fn() }));
vi.mock("../../kubectl/pods/exec.ts", () => ({ exec: vi.fn() }));

const PLACEMENT = { claims: ["data", "logs"], spec: { nodeSelector: { zone: "1" } } };
const IMPORT = copyPod("data", "import", PLACEMENT);
const PENDING = { spec: {} };
const SCHEDULED = { spec: { nodeName: "n1" } };
const RUNNING = { ...SCHEDULED, status: { containerStatuses: [{ state: { running: {} } }] } };

let steps: string[];
let existing: Pod[];
/** The states through which a watched pod goes. The wait times out after the last. */
let states: (object | undefined)[];

const pods = {
  list: async () => ({ items: existing }),
  get: async (name: string) =>
    existing.find(({ metadata }) => metadata.name === name) ?? Promise.reject(new TriremeError("NotFound", name)),
  async create(pod: Pod) {
    steps.push("create");
    return { ...pod, metadata: { ...pod.metadata, uid: "new" } };
  },
  delete: async (_: string, options: { preconditions: { uid: string } }) =>
    steps.push(`delete ${options.preconditions.uid}`),
};
const claim = { client: { resource: () => pods }, namespace: "shop", name: "data" } as unknown as ClaimRef;

beforeEach(() => {
  steps = [];
  existing = [];
  states = [PENDING, SCHEDULED, SCHEDULED, RUNNING];
  vi.mocked(waitFor).mockImplementation(async (_client, { object }, check) => {
    while (states.length > 0) {
      const state = states.shift();
      const result = check(state && { ...object, ...state });
      if (result !== undefined) return result;
    }
    throw new TriremeError("Timeout", "timed out");
  });
});

it.each([
  ["import", { name: "tri-import-data" }, false],
  ["export", { name: "", generateName: "tri-export-data-" }, true],
] as const)(
  "gives the pod of an %s the claim, but no token and no way to more privileges",
  (purpose, name, readOnly) => {
    const { metadata, spec } = copyPod("data", purpose, PLACEMENT);
    expect(metadata).toMatchObject(name);
    expect(Object.values(metadata.labels!)).toEqual([purpose]);
    expect(spec).toMatchObject({
      nodeSelector: { zone: "1" },
      automountServiceAccountToken: false,
      containers: [
        { securityContext: { allowPrivilegeEscalation: false }, volumeMounts: [{ name: "volume-0", readOnly }] },
      ],
      volumes: PLACEMENT.claims.map((claimName, i) => ({ name: `volume-${i}`, persistentVolumeClaim: { claimName } })),
    });
  },
);

it("ends an earlier import, works once the new pod runs, and deletes that pod", async () => {
  existing = [{ ...IMPORT, metadata: { ...IMPORT.metadata, uid: "old" } }];
  states.unshift(RUNNING, undefined);
  const work = async (_: unknown, pod: Pod) => void steps.push(`work ${pod.status?.containerStatuses?.length}`);
  await withCopyPod(claim, IMPORT, work, async ({ spec }) => void steps.push(`scheduled on ${spec.nodeName}`));
  expect(steps).toEqual(["delete old", "create", "scheduled on n1", "work 1", "delete new"]);
  expect(states).toEqual([]);
});

it("starts no pod for a volume whose node is down", async () => {
  const status = { conditions: [{ type: "Ready", status: "False", reason: "NodeLost" }] };
  existing = [{ metadata: { name: "db" }, spec: { ...IMPORT.spec, nodeName: "n1" }, status } as Pod];
  await expect(withCopyPod(claim, IMPORT, async () => {})).rejects.toThrow("waits for node n1, which is down");
  expect(steps).toEqual([]);
});

const CONDITIONS = [
  { status: "True", message: "fine" },
  { status: "False" },
  { status: "False", message: "no node fits" },
];

it.each([
  ["is deleted", /no pod could mount volume data$/, [undefined, RUNNING, RUNNING]],
  ["fails", /no pod could mount volume data$/, [{ ...PENDING, status: { phase: "Failed" } }, RUNNING, RUNNING]],
  ["stays pending", /volume data: no node fits$/, [{ ...PENDING, status: { conditions: CONDITIONS } }]],
])("reports a pod that %s, and leaves none", async (_, message, seen) => {
  states = seen;
  await expect(withCopyPod(claim, IMPORT, async () => {})).rejects.toThrow(message);
  expect(steps).toEqual(["create", "delete new"]);
});

function runWith(code: number, output: string): Promise<string> {
  vi.mocked(exec).mockImplementation(async (_client, _ref, _command, streams) => {
    for (const letter of output) await streams[code === 0 ? "stdout" : "stderr"](Buffer.from(letter));
    return code;
  });
  return withCopyPod(claim, IMPORT, (run) => run("ls"));
}

it("runs a script in the volume, and returns the start of its output", async () => {
  expect(await runWith(0, ` ${"a".repeat(3000)}`)).toBe("a".repeat(1999));
  const ref = { pod: expect.objectContaining(RUNNING), container: "copy" };
  expect(exec).toHaveBeenLastCalledWith(claim.client, ref, ["/bin/sh", "-ec", "cd /volume\nls"], expect.anything());
});

it.each([
  ["No space left\n", "No space left", "free space"],
  ["broken", "broken", "run this command again"],
  ["", "the copy was stopped (exit code 1)", "run this command again"],
])("explains a script that fails with %j", async (output, message, fix) => {
  await expect(runWith(1, output)).rejects.toMatchObject({
    problems: [{ message, fix: expect.stringContaining(fix) }],
  });
});
