import { SERVES_GATE } from "@trireme/contracts";
import { expect, it } from "vitest";
import { READY, member, pod, releasing, workload } from "../../../testing/project-fixture.ts";
import { type Effect, type Message, type Observation, PROJECT_BEHAVIOUR, type State } from "./behaviour.ts";

const gated = pod("web", READY, { readinessGates: [{ conditionType: SERVES_GATE }] });
const clearing = { type: "Clear", pods: [], ...releasing([], { obsolete: ["Deployment/old"] }) } as const;
const OBSERVATIONS: Record<string, Observation> = {
  complete: { ...clearing, members: [] },
  waiting: { ...clearing, members: [workload("old")] },
  malformed: {
    type: "Plan",
    ...releasing([member("Ingress", "web", {}, { spec: { rules: 1 } })]),
    attempts: [],
    members: [],
    pods: [],
    hasBackups: false,
  },
  done: { type: "Done", project: undefined, pods: [gated, pod("db")], visits: [] },
};

/** Returns the effect of each message. */
function effects(messages: string): (Effect | undefined)[] {
  let state: State = PROJECT_BEHAVIOUR.initial();
  return messages.split(" ").map((type) => {
    const observation = OBSERVATIONS[type];
    const message = observation
      ? { type: "observed", observation, memory: { key: "", since: 0, tracked: [] } }
      : { type };
    const next = PROJECT_BEHAVIOUR.receive(state, message as Message);
    state = next.state;
    return next.effects[0];
  });
}

it.each([
  ["begins the next step at once", "changed complete acted", "observe act observe"],
  ["repeats an incomplete step", "changed waiting acted timer timer", "observe act 100 1000 observe"],
  ["has no timer after a release", "changed done acted timer changed", "observe act 100 - observe"],
  ["runs one effect at a time", "changed changed timer done changed timer", "observe - - act - -"],
  ["loses no event while it is busy", "changed changed done acted timer", "observe - act 100 observe"],
  [
    "backs off until a step succeeds",
    "changed failed changed timer failed timer complete acted failed",
    "observe 50 - observe 100 observe act observe 50",
  ],
])("%s", (_, messages, expected) => {
  expect(
    effects(messages)
      .map((one) => (one?.type === "timer" ? one.ms : (one?.type ?? "-")))
      .join(" "),
  ).toBe(expected);
});

it("opens the gates that outlast their Project", () => {
  expect(effects("changed done")[1]).toEqual({ type: "act", decision: { admitted: [gated] } });
});

it("fails a release with a malformed object, instead of restarting", () => {
  const problems = [{ message: expect.stringContaining("malformed") }];
  expect(effects("changed malformed")[1]).toMatchObject({ decision: { status: { problems } } });
});
