/** Runs the commands that act on the machine of a local cluster in its container. */
import { isAbsolute } from "node:path";
import { runProgram, tryProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { type ClusterPlan, kubeconfigPath } from "../local/cluster-plan.ts";
import { INSIDE, containerOf, copyClientFiles, execCommand, inspectContainer, runAttached } from "./container.ts";
import { isForwarding } from "./forwarder.ts";
import { isShared, readShares } from "./shares.ts";

/** A command line, and what it needs of this machine. */
export interface Delegated {
  readonly args: readonly string[];
  /** The paths among the arguments. */
  readonly paths?: readonly string[];
  /** Whether the command creates these paths. */
  readonly creates?: true;
  /** Whether the command may read its input. */
  readonly isInteractive?: true;
  /** Whether the command may change the shape or the certificates. */
  readonly changesCluster?: true;
}

/** Returns the command's exit code. */
export async function delegate(plan: ClusterPlan, command: Delegated): Promise<number> {
  const { args, paths = [] } = command;
  const isRunning = (await inspectContainer(plan))?.isRunning;
  if (!isRunning || !(await isForwarding(plan))) {
    throw cliError("unavailable", `${isRunning ? "the port forwarder of " : ""}cluster "${plan.name}" is stopped`, {
      place: `container ${containerOf(plan)}`,
      fix: `start it: ./tri up --cluster ${plan.name}`,
    });
  }
  if (args[0] === "status") return printStatus(plan, args);
  const shares = readShares(plan);
  const hasFolder = isShared(shares, ".");
  const outside = paths.find((path) => !isShared(shares, path) || !(hasFolder || isAbsolute(path)));
  if (outside !== undefined) {
    throw cliError("usage", `${outside} is not shared with the Docker container of the cluster`, {
      fix: `use an absolute path in ${Object.keys(shares).join(" or ")}`,
    });
  }
  const folder = hasFolder ? [`--workdir=${process.cwd()}`] : [];
  const terminal = process.stdin.isTTY && process.stdout.isTTY ? ["--tty"] : [];
  const input = command.isInteractive || terminal.length > 0 ? ["--interactive"] : [];
  const code = await runAttached(execCommand(plan, ["tri", ...args], [...folder, ...terminal, ...input]));
  if (code === 0 && command.creates && paths.length > 0) {
    const owner = `${process.getuid!()}:${process.getgid!()}`;
    await runProgram(execCommand(plan, ["chown", "--no-dereference", owner, "--", ...paths], folder));
  }
  if (command.changesCluster) await copyClientFiles(plan);
  return code;
}

/** Prints the status with the path of this machine's kubeconfig. */
async function printStatus(plan: ClusterPlan, args: readonly string[]): Promise<number> {
  const { code, stdout, stderr } = await tryProgram(execCommand(plan, ["tri", ...args]));
  const inside = kubeconfigPath({ ...plan, dir: `${INSIDE.state}/${plan.name}` });
  process.stdout.write(stdout.replaceAll(inside, () => kubeconfigPath(plan)));
  process.stderr.write(stderr);
  return code;
}
