import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Replacement } from "@trireme/contracts";
import { onTestFinished } from "vitest";
import { kubeconfig, kubectlPath } from "../cluster.ts";

const OUTPUT = String.raw`jsonpath={.status.data.operation}{"\n"}`;

/**
 * Calls `begin`, and then `onPhase` for each phase of the PersistentVolume's next replacement. Returns all phases.
 * The output of `tri volume` may lack a short one, since the command polls.
 */
export async function watchPhases(
  volume: string,
  begin: () => void,
  onPhase: (state: Replacement) => void | Promise<void>,
): Promise<string[]> {
  const args = ["--kubeconfig", await kubeconfig(), "get", "pv", volume, "-w", "-o", OUTPUT];
  const child = spawn(await kubectlPath(), args);
  onTestFinished(() => void child.kill());
  const phases: string[] = [];
  let last: string | undefined;
  for await (const line of createInterface(child.stdout)) {
    if (last === undefined) begin();
    else if (line !== last) {
      const state = JSON.parse(line) as Replacement;
      phases.push(state.phase);
      if (state.phase === "Done" || state.phase === "Failed") return phases;
      await onPhase(state);
    }
    last = line;
  }
  throw new Error("the watch has ended");
}
