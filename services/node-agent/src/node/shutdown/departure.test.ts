import { setImmediate } from "node:timers/promises";
import { HAND_OVER, HOSTNAME_LABEL, type Node, type PersistentVolume } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { type HandOverPhase, LOCAL_PATH_PROVISIONER, MAX_LOSS, type handOverPatch } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { Departure, type DepartureOptions } from "./departure.ts";

const LIMIT_MS = 60_000;
const STEP_MS = 1000;

interface Situation {
  readonly isPeerReady?: boolean;
  /** The phase that the controller gives to a requested hand-over. */
  readonly phase?: HandOverPhase;
  /** The phase of the move of the node's volume. */
  readonly move?: string;
  readonly isCopied?: boolean;
  readonly isCordoned?: boolean;
}

/** Returns the departure of the node `own`, which has a volume with `max_loss`, and the phases that it writes. */
function setUp({ isCopied = true, isCordoned = false, isPeerReady = true, move, phase = "Moving" }: Situation) {
  const nodeOf = (name: string, isReady: boolean): Node => ({
    metadata: { name, annotations: { [HAND_OVER]: phase } },
    spec: { unschedulable: isCordoned },
    status: { conditions: [{ type: "Ready", status: isReady ? "True" : "Unknown" }] },
  });
  const own = nodeOf("own", true);
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" };
  const volume = {
    metadata: { name: "data", labels: { [HOSTNAME_LABEL]: "own" }, annotations },
    spec: { local: {}, nodeAffinity: {} },
    status: { phase: "Bound", data: { operation: move && { source: "move", node: "peer", phase: move } } },
  } as unknown as PersistentVolume;
  const written: (HandOverPhase | null)[] = [];
  const api = {
    get: async () => own,
    async patch(_: string, { body }: ReturnType<typeof handOverPatch>) {
      written.push(body.metadata.annotations[HAND_OVER]);
      return own;
    },
  };
  const informer = (items: readonly object[]) => ({
    synced: Promise.resolve(),
    list: () => items,
    get: () => items[0],
  });
  const clock = new ManualClock();
  const departure = new Departure({
    node: "own",
    client: { resource: () => api },
    informers: { nodes: informer([own, nodeOf("peer", isPeerReady)]), pods: informer([]), volumes: informer([volume]) },
    copies: { copyAll: async () => isCopied },
    clock,
    log: silentLogger,
  } as unknown as DepartureOptions);
  return { clock, departure, written };
}

it.each<[string, Situation, number]>([
  ["not at all without a ready peer", { isPeerReady: false }, 0],
  ["until the controller has finished", { phase: "Finished" }, 0],
  ["until its limit", { move: "Preparing" }, LIMIT_MS],
  ["beyond its limit for a move that has stopped its pods", { move: "Stopping" }, 1.5 * LIMIT_MS],
])("waits %s", async (_, situation, expectedMs) => {
  const { clock, departure, written } = setUp(situation);
  const finished = departure.handOver(LIMIT_MS).then(() => true);
  while (!(await Promise.race([finished, setImmediate(false)]))) clock.advance(STEP_MS);
  expect(clock.monotonic()).toBe(expectedMs);
  expect(written).toEqual(situation.isPeerReady === false ? [] : ["Requested"]);
});

it.each<[Situation, HandOverPhase[]]>([
  [{}, ["Copied"]],
  [{ isCopied: false }, []],
  [{ isPeerReady: false }, []],
])("reports the last copies only if they exist: %j", async (situation, expected) => {
  const { departure, written } = setUp(situation);
  await departure.copyRemaining();
  expect(written).toEqual(expected);
});

it.each([
  [false, [null]],
  [true, []],
])("ends the hand-over once, unless the node is cordoned: %s", (isCordoned, expected) => {
  const { departure, written } = setUp({ isCordoned });
  departure.clear();
  departure.clear();
  expect(written).toEqual(expected);
});
