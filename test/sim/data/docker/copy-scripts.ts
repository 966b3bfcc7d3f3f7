import { TriremeError } from "@trireme/base";
import { IMPORT_STAGING } from "@trireme/contracts";
import * as scripts from "../../../../services/cli/src/projects/volumes/import-scripts.ts";
import { Inode, rowsIn } from "../machine/disk.ts";
import { currentProcess, notSimulated } from "../machine/globals.ts";
import type { Tool } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Engine } from "./engine.ts";

const SWITCHING = "switching";

/**
 * Returns a model of the scripts that `tri` runs in the pod of a copy. A transfer has the rows that Docker had at its
 * start. `onStart` is called when a script starts.
 */
export function copyScripts(world: World, engine: Engine, onStart: (isTransfer: boolean) => void): Tool {
  return async ([uid, text]) => {
    const script = text!.slice(text!.indexOf("\n") + 1);
    const isTransfer = [scripts.RECEIVE, scripts.RECEIVE_REST, scripts.UPLOAD].includes(script);
    const container = world.machines.map((machine) => machine.containerIn(uid!)).find(Boolean);
    if (container === undefined) throw new TriremeError("NotFound", "the container has stopped");
    const { machine } = container.process;
    const [claim, folder] = [...container.mounts][0]!;
    const rows = engine.rowsOf(claim);
    onStart(isTransfer);
    await currentProcess().work(10, isTransfer ? 4000 : 200);
    if (!container.process.isAlive || !machine.isReachable || !world.servers.isUp)
      throw new TriremeError("ServiceUnavailable", "the connection to the container was lost");
    const { entries } = folder;
    const staging = entries.get(IMPORT_STAGING) ?? new Inode("folder");
    const isSwitching = staging.entries.has(SWITCHING);
    if (script === scripts.INSPECT) return { stdout: isSwitching ? SWITCHING : rowsIn(folder) ? "data" : "empty" };
    if (script === scripts.UPLOAD) {
      entries.set("data", new Inode("folder")).set("complete", new Inode("file"));
      // Before its first pass, a move only empties the volume.
      if (!engine.probed.has(claim)) machine.disk.writeRows(entries.get("data")!, rows);
    } else if (script === scripts.RECEIVE_REST && !entries.has(IMPORT_STAGING)) return { code: 1 };
    else if (isTransfer) {
      entries.set(IMPORT_STAGING, staging);
      machine.disk.writeRows(staging, rows);
    } else if (script === scripts.SWITCH) {
      staging.entries.set(SWITCHING, new Inode("file"));
      machine.disk.writeRows(folder, rowsIn(staging));
    } else if (script !== scripts.FINISH && script !== scripts.DISCARD) notSimulated(script);
    else if (script === scripts.FINISH || !isSwitching) entries.delete(IMPORT_STAGING);
    return {};
  };
}
