import type { Node, Pod } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Model,
  type Reconciliation,
  type World,
  checkHistories,
  templateOf,
  withOne,
} from "../../../testing/history-harness.ts";
import { type NodeAction, decideNode } from "./decide.ts";
import { EVICTION_INTERVAL_MS, EvictionLimiter } from "./eviction.ts";

const NAMES = ["a", "b", "c", "d", "e"];
const READY = { conditions: [{ type: "Ready", status: "True" }] };

function model(world: World, tolerationSeconds: number): Model {
  const nodes = new Map(
    NAMES.map((name): [string, Node] => [name, { metadata: { name, uid: name }, spec: {}, status: READY }]),
  );
  const limiter = new EvictionLimiter();
  const lostAt = new Map<string, number>();
  const emptying = new Set<string>();
  let lastStart = -Infinity;
  const podsOn = (name: string): Pod[] => world.active.filter((pod) => pod.spec.nodeName === name);
  const isMassLoss = (): boolean => lostAt.size >= 3;

  function recover(name: string): void {
    lostAt.delete(name);
    emptying.delete(name);
    limiter.remove(name);
    nodes.get(name)!.status = READY;
    while (podsOn(name).length < 2) world.create(nodes.get(name)!, templateOf("v1")).spec.nodeName = name;
  }

  function apply(node: Node, action: NodeAction): void {
    const { name } = node.metadata;
    if (action.type === "conditions") node.status = { conditions: [...action.conditions] };
    else if (action.type === "taints") node.spec = { taints: [...action.taints] };
    else if (action.type === "unready") action.pod.status = { phase: "Running", conditions: [action.condition] };
    else {
      expect(isMassLoss(), "no evictions while most nodes are lost").toBe(false);
      expect(world.now - (lostAt.get(name) ?? Infinity), "toleration").toBeGreaterThanOrEqual(tolerationSeconds * 1000);
      if (!emptying.has(name)) {
        expect(world.now - lastStart, "rate limit").toBeGreaterThanOrEqual(EVICTION_INTERVAL_MS);
        lastStart = world.now;
        emptying.add(name);
      }
      limiter.admit(name, world.now);
      world.delete(action.pod);
    }
  }

  function reconcile(name: string): Reconciliation {
    const node = nodes.get(name)!;
    const observed = {
      node,
      pods: podsOn(name),
      volumeFence: () => undefined,
      msUntilFenced: Infinity,
      msUntilLost: lostAt.has(name) ? 0 : Infinity,
      massLoss: isMassLoss(),
      evictionDelayMs: limiter.delayOf(name, world.now),
      taintedSince: () => lostAt.get(name) ?? 0,
      defaultTolerationSeconds: tolerationSeconds,
    };
    const { actions, requeueAfterMs } = decideNode(observed, world.now);
    const isWaiting = lostAt.has(name) && observed.pods.length > 0 && !actions.some(({ type }) => type === "evict");
    if (isWaiting) expect(requeueAfterMs, "no event announces the end of the wait").toBeDefined();
    return { writes: actions.map((action) => () => apply(node, action)), requeueAfterMs };
  }

  NAMES.forEach(recover);
  const lose = (pick: number): void => withOne(NAMES, pick, (name) => lostAt.has(name) || lostAt.set(name, world.now));
  return {
    state: () => [...nodes.values()],
    reconcilers: () => NAMES.map((name) => () => reconcile(name)),
    disturbances: [lose, lose, (pick) => withOne(NAMES, pick, recover)],
    advance: (pod) => void (lostAt.has(pod.spec.nodeName!) || world.advance(pod)),
    heal: () => [...lostAt.keys()].slice(2).forEach(recover),
    checkGoal() {
      const podsAndTaints = NAMES.map((name) => [podsOn(name).length, nodes.get(name)!.spec?.taints?.length ?? 0]);
      expect(podsAndTaints).toEqual(NAMES.map((name) => (lostAt.has(name) ? [0, 2] : [2, 0])));
    },
  };
}

it("lost nodes are emptied at a limited rate, and never while most are lost", () =>
  checkHistories(fc.constantFrom(0, 5, 30), model));
