import type { DaemonSet, Node, Pod } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Generated,
  type Model,
  type Reconciliation,
  SELECTOR,
  type World,
  amountOf,
  checkHistories,
  imageOf,
  limits,
  pickImage,
  templateOf,
} from "../../../testing/history-harness.ts";
import { REVISION_LABEL } from "../revisions.ts";
import { decideDaemonSet } from "./decide.ts";

const settings = fc.record({ surges: fc.boolean(), limit: limits, minReadySeconds: fc.constantFrom(0, 5) });

function model(world: World, { surges, limit, minReadySeconds }: Generated<typeof settings>): Model {
  const rollingUpdate = { maxSurge: surges ? limit : 0, maxUnavailable: surges ? 0 : limit };
  const spec = { minReadySeconds, updateStrategy: { rollingUpdate }, selector: SELECTOR, template: templateOf("v1") };
  const daemonSet: DaemonSet = { metadata: { name: "agent", uid: "agent" }, spec };
  const nodes = ["a", "b", "c", "d", "e"].map((name): Node => ({ metadata: { name }, spec: {} }));
  const eligible = (): string[] => nodes.filter((node) => !node.spec?.taints).map(({ metadata }) => metadata.name);
  const allowed = (): number => Math.ceil(amountOf(limit, eligible().length));
  const podsOn = (node: string): Pod[] => world.pods.filter((pod) => pod.spec.nodeName === node);
  const isServed = (node: string): boolean =>
    world.available(minReadySeconds).some((pod) => pod.spec.nodeName === node);

  function create(node: string): void {
    const image = imageOf(spec.template);
    world.create(daemonSet, templateOf(image, { [REVISION_LABEL]: image })).spec.nodeName = node;
    expect(eligible()).toContain(node);
    expect(podsOn(node).length).toBeLessThanOrEqual(surges ? 2 : 1);
    const surging = eligible().filter((one) => isServed(one) && podsOn(one).length > 1);
    if (isServed(node)) expect(surging.length, "maxSurge").toBeLessThanOrEqual(allowed());
  }

  function remove(pod: Pod): void {
    const node = pod.spec.nodeName!;
    const wasServed = isServed(node);
    world.delete(pod);
    if (!wasServed || isServed(node) || !eligible().includes(node)) return;
    expect(eligible().filter((one) => !isServed(one)).length, "maxUnavailable").toBeLessThanOrEqual(
      surges ? 0 : allowed(),
    );
  }

  function reconcile(): Reconciliation {
    const observed = { daemonSet, revision: imageOf(spec.template), pods: world.pods, nodes, isLost: () => false };
    const { actions, status, requeueAfterMs } = decideDaemonSet(observed, world.now);
    const writes = actions.map((one) => () => (one.type === "create" ? create(one.node) : remove(one.pod)));
    return { writes: [...writes, () => (daemonSet.status = status)], requeueAfterMs };
  }

  return {
    state: () => daemonSet,
    reconcilers: () => [reconcile],
    disturbances: [
      ...world.podFaults(),
      (pick) => (spec.template = templateOf(pickImage(pick))),
      (pick) => (nodes[pick % 3]!.spec = pick % 2 === 0 ? {} : { taints: [{ key: "k", effect: "NoExecute" }] }),
    ],
    heal: () => {
      spec.template = templateOf("v2");
    },
    checkGoal() {
      const running = world.pods.map((pod) => `${pod.spec.nodeName} ${imageOf(pod)}`);
      expect(running.toSorted()).toEqual(eligible().map((node) => `${node} ${imageOf(spec.template)}`));
      expect(daemonSet.status).toMatchObject({
        numberAvailable: running.length,
        updatedNumberScheduled: running.length,
      });
    },
  };
}

it("a DaemonSet keeps maxSurge and maxUnavailable, and converges", () => checkHistories(settings, model));
