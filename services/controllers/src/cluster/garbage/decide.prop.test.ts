import type { OwnerReference, Pod } from "@trireme/api";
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
import { FOREGROUND, type GarbageAction, ORPHAN, type OwnerState, decideGarbage, isWaiting } from "./decide.ts";

/** For each object, the positions of its owners. Only earlier objects count, so the graph has no cycles. */
const graphs = fc.array(fc.uniqueArray(fc.nat(5), { maxLength: 3 }), { minLength: 4, maxLength: 10 });
const FINALIZERS = { Background: [], Foreground: [FOREGROUND], Orphan: [ORPHAN] };

function model(world: World, graph: number[][]): Model {
  for (const positions of graph) {
    const owners = positions.flatMap((position) => world.pods[position]?.metadata.name ?? []);
    const { metadata } = world.create({ metadata: { name: "" } }, templateOf("v1"));
    metadata.ownerReferences = owners.map((name) => ({
      apiVersion: "v1",
      kind: "Pod",
      name,
      uid: name,
      blockOwnerDeletion: true,
    }));
  }
  const ownersOf = (object: Pod): OwnerReference[] => object.metadata.ownerReferences!;
  const dependentsOf = ({ metadata }: Pod): Pod[] =>
    world.pods.filter((one) => ownersOf(one).some(({ uid }) => uid === metadata.uid));
  const stateOf = ({ uid }: OwnerReference): OwnerState => {
    const owner = world.pods.find(({ metadata }) => metadata.uid === uid);
    return owner === undefined ? "absent" : isWaiting(owner) ? "waiting" : "solid";
  };

  function remove(object: Pod, finalizers: string[]): void {
    world.setFinalizers(object, finalizers);
    world.delete(object, 0);
  }

  function apply(object: Pod, action: GarbageAction): void {
    if (action.type === "setOwners") object.metadata.ownerReferences = [...action.owners];
    else if (action.type === "orphan") {
      for (const { metadata } of action.dependents) {
        metadata.ownerReferences = metadata.ownerReferences!.filter(({ uid }) => uid !== object.metadata.uid);
      }
    } else if (action.type === "delete") {
      expect(ownersOf(object)).not.toEqual([]);
      expect(ownersOf(object).map(stateOf), "an object with an owner is kept").not.toContain("solid");
      remove(object, FINALIZERS[action.propagationPolicy]);
    } else {
      const references = dependentsOf(object)
        .flatMap(ownersOf)
        .filter(({ uid }) => uid === object.metadata.uid);
      expect(references.filter((one) => action.finalizer === ORPHAN || one.blockOwnerDeletion)).toEqual([]);
      world.setFinalizers(object, []);
    }
  }

  function reconcile(object: Pod): Reconciliation {
    const actions = decideGarbage({ object, owners: ownersOf(object).map(stateOf), dependents: dependentsOf(object) });
    return { writes: actions.map((action) => () => apply(object, action)) };
  }

  return {
    state: () => undefined,
    reconcilers: () => world.pods.map((object) => () => reconcile(object)),
    disturbances: Object.values(FINALIZERS).map(
      (finalizers) => (pick) => withOne(world.active, pick, (one) => remove(one, finalizers)),
    ),
    checkGoal() {
      expect(world.pods).toHaveLength(world.active.length);
      expect(world.pods.flatMap(ownersOf).map(stateOf)).not.toContain("absent");
    },
  };
}

it("the garbage collector deletes all objects without an owner, and no others", () => checkHistories(graphs, model));
