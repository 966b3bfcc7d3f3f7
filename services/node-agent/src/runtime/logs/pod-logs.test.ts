import type { ContainerStatus, Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { ContainerFact } from "../../model/facts.ts";
import { chooseInstance } from "./pod-logs.ts";

const pod = (state: ContainerStatus["state"]): Pod => ({
  metadata: { name: "p", namespace: "ns" },
  spec: { containers: [{ name: "c" }] },
  status: {
    containerStatuses: [{ name: "c", ready: false, restartCount: 0, image: "", imageID: "", ...(state && { state }) }],
  },
});
const instance = (attempt: number, state: ContainerFact["state"]): ContainerFact =>
  ({ id: `c-${attempt}`, name: "c", attempt, state }) as ContainerFact;
const waiting = (reason: string) => pod({ waiting: { reason } });

/** Returns the id of the chosen instance, or the error message. */
function choose(of: Pod, all: ContainerFact[], previous = false): string {
  try {
    return chooseInstance(of, "c", all, previous).id;
  } catch (error) {
    return (error as Error).message;
  }
}

describe("chooseInstance", () => {
  const running = pod({ running: {} });
  const crashed = waiting("CrashLoopBackOff");
  const terminated = pod({ terminated: { exitCode: 0 } });
  const none = 'previous terminated container "c" in pod "p" not found';
  it.each<[string, Pod, ContainerFact[], boolean, string]>([
    ["running", running, [instance(1, "running"), instance(0, "exited")], false, "c-1"],
    ["running, previous", running, [instance(1, "running"), instance(0, "exited")], true, "c-0"],
    ["running, no previous", running, [instance(0, "running")], true, none],
    ["backing off", crashed, [instance(1, "exited"), instance(0, "exited")], false, "c-1"],
    ["backing off, previous", crashed, [instance(1, "exited"), instance(0, "exited")], true, "c-1"],
    ["terminated", terminated, [instance(0, "exited")], false, "c-0"],
    ["terminated, no previous", terminated, [instance(0, "exited")], true, none],
    ["created again, not started", crashed, [instance(1, "created"), instance(0, "exited")], false, "c-0"],
    ["created again, previous", crashed, [instance(1, "created"), instance(0, "exited")], true, "c-0"],
    ["not created", waiting("ContainerCreating"), [], false, waitingFor("ContainerCreating")],
    ["no image", waiting("ErrImagePull"), [], false, waitingFor("image can't be pulled")],
    ["image backoff", waiting("ImagePullBackOff"), [], false, waitingFor("trying and failing to pull image")],
    ["config error", waiting("CreateContainerConfigError"), [], false, waitingFor("CreateContainerConfigError")],
  ])("%s", (_, of, all, previous, expected) => {
    expect(choose(of, all, previous)).toBe(expected);
  });
});

function waitingFor(why: string): string {
  return `container "c" in pod "p" is waiting to start: ${why}`;
}
