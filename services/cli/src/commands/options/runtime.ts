import { existsSync } from "node:fs";
import { keepsSystemRuntime, runtimeSetting } from "@trireme/machine";
import type { Command } from "commander";
import { STATE_ROOT } from "../../lab/local/state.ts";
import { useSystemRuntime } from "../../checkout/runtime.ts";

/** Chooses the system's runtime if the machine or the local cluster of a command keeps it, and TRIREME_RUNTIME is unset. */
export function recallRuntime(command: Command): void {
  const { cluster, dataDir } = command.optsWithGlobals<{ cluster?: string; dataDir?: string }>();
  const namesCluster = command.getOptionValueSourceWithGlobals("cluster") === "cli";
  const isMachine = dataDir !== undefined && !namesCluster && existsSync(`${dataDir}/host.json`);
  if (runtimeSetting() !== undefined) return;
  if (!isMachine && cluster === undefined && command.name() !== "doctor") return;
  if (keepsSystemRuntime(isMachine ? dataDir : `${STATE_ROOT}/${cluster ?? "local"}`)) useSystemRuntime();
}
