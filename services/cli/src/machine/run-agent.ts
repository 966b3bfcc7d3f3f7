import { existsSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import {
  type JoinOptions,
  type Machine,
  type Programs,
  createCgroup,
  joinCluster,
  readHostFile,
  writeRunFiles,
} from "@trireme/machine";
import { createProgress } from "../progress.ts";
import { startForeground } from "./foreground.ts";
import { builtinImages, loadImages } from "./images.ts";
import { repoRoot } from "./programs.ts";
import { checkIdentity } from "./run-server.ts";
import { cancelShutdown } from "./shutdown.ts";

/** Runs a node in the foreground, joining a cluster first if necessary. Returns the supervisor's exit code. */
export async function runAgent(
  host: Machine,
  joinOptions: JoinOptions | undefined,
  programs: Programs,
): Promise<number> {
  const found = readHostFile(host.dir);
  if (found !== undefined) checkIdentity(host, found);
  if (found === undefined && joinOptions === undefined) {
    throw new TriremeError(
      "BadRequest",
      `${host.dir} has not joined a cluster: use --join https://SERVER:6443 --token TOKEN (./tri token create on a server)`,
    );
  }
  const file = found ?? (await joinCluster(host, joinOptions!));
  createCgroup(`${host.cgroup}/pods`);
  writeRunFiles(host, file, programs);
  cancelShutdown(host);
  const supervisor = startForeground(host, programs);
  const progress = createProgress();
  if (existsSync(`${repoRoot()}/.build/images/images.txt`)) {
    await progress.step("images", () => loadImages(host, builtinImages()));
  } else progress.note("no images were built: pods need the pause image trireme.local/pause:1");
  process.stdout.write(`node "${host.name}" of cluster "${file.cluster}" runs at ${host.address}\n`);
  return supervisor.ended;
}
