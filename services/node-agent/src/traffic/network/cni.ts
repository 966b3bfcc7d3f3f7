import { TriremeError } from "@trireme/base";
import { findCniFolder, runTool } from "@trireme/machine";

/** The container that a CNI plugin acts on. `netns` is the path of its network namespace. */
export interface CniCall {
  readonly command: "ADD" | "DEL";
  readonly id: string;
  readonly netns: string;
}

/** Runs a CNI plugin as the runtime does (CNI specification 0.4.0). Returns its result. */
export async function runCniPlugin(plugin: string, { command, id, netns }: CniCall, config: object): Promise<unknown> {
  const folder = findCniFolder();
  const variables = { COMMAND: command, CONTAINERID: id, NETNS: netns, IFNAME: "eth0", PATH: folder };
  const args = [...Object.entries(variables).map(([name, value]) => `CNI_${name}=${value}`), `${folder}/${plugin}`];
  // A plugin prints its error as JSON on standard output.
  const output = await runTool("env", args, JSON.stringify(config), (code, text) => code === 0 || text.startsWith("{"));
  const result = JSON.parse(output || "{}") as { msg?: string };
  if (result.msg !== undefined) throw new TriremeError("InternalError", `CNI plugin ${plugin} failed: ${result.msg}`);
  return result;
}
