import { NODES, type Node } from "@trireme/api";
import { FENCED_PODS, fencedPodsValue, outageOf } from "@trireme/contracts";
import type { Action } from "./action.ts";
import { type State, appOf, isServing } from "./state.ts";

const STEP_MS = 500;
/** Longer than the default, so that the controller must use the announced period. */
const PERIOD_MS = 30_000;
/** Long enough for the replacement of a fenced pod, even after failovers. */
const OUTAGE_MS = 110_000;

/**
 * Cuts off the node of a StatefulSet's pod, and fails if the pod leaves the API while it may still run. The modelled
 * watchdog kills as late as the protocol allows. An agent that fences only another pod never kills this one.
 */
export function cutOff(app: string, fences: boolean): Action {
  return {
    name: `cut off a node of ${app} that ${fences ? "fences" : "does not fence"}`,
    isExclusive: true,
    async run({ cluster, client, state, sleep, count }) {
      const pod = state().pods.find((one) => appOf(one) === app && isServing(one));
      if (pod === undefined) return;
      const name = pod.spec.nodeName!;
      const nodeIn = ({ nodes }: State): Node => nodes.find(({ metadata }) => metadata.name === name)!;
      const announce = (uids: readonly string[]): Promise<unknown> => {
        const value = fencedPodsValue(nodeIn(state()), PERIOD_MS, uids);
        const body = { metadata: { annotations: { [FENCED_PODS]: value } } };
        return client.resource(NODES).patch(name, { type: "merge", body });
      };
      const exists = (): boolean => state().pods.some(({ metadata }) => metadata.uid === pod.metadata.uid);
      await announce([fences ? pod.metadata.uid! : "another-pod"]);
      cluster.agents.setLost(name, true);
      let killedAt = Infinity;
      let now = 0;
      for (; now < OUTAGE_MS && exists(); now += STEP_MS) {
        // The agent's reads may succeed while its heartbeats are lost.
        if (fences && outageOf(nodeIn(state())) === undefined) killedAt = now + PERIOD_MS;
        await sleep(STEP_MS);
      }
      if (exists() && fences) throw new Error(`the fenced pod ${pod.metadata.name} was not replaced`);
      if (!exists() && now < killedAt) throw new Error(`violated "a pod runs at most once": ${pod.metadata.name}`);
      if (fences) count("fenced pods replaced");
      await announce([]);
      cluster.agents.setLost(name, false);
    },
  };
}
