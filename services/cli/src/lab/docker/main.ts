/** `docker.mjs ACTION ARGUMENT`: the processes of the driver docker. The first three run outside of the container. */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { searchPath } from "@trireme/machine";
import { writePrivateFile } from "@trireme/pki";
import { reportFailure } from "../../shared/errors/report.ts";
import { choosePlan } from "../local/choose-plan.ts";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import { resumeDisk } from "../local/faults/disk.ts";
import { withClusterLock } from "../local/guards.ts";
import { balancerConfigOf } from "../local/processes.ts";
import { findCluster, readCluster, writeShape } from "../local/state.ts";
import { up } from "../local/up.ts";
import { createProgress } from "../../shared/progress.ts";
import { CLIENT_FILES, INSIDE } from "./container.ts";
import type { UpRequest } from "./driver.ts";
import { forward } from "./forwarder.ts";
import { type SessionRequest, runSession, sharedImage } from "./session.ts";
import { serveTunnel } from "./tunnel.ts";

const print = (text: string) => new Promise((resolve) => process.stdout.write(text, resolve));

const ACTIONS: Readonly<Record<string, (argument: string) => Promise<unknown>>> = {
  forward: (cluster) => forward(readCluster(cluster)),
  image: async (repository) => print(await sharedImage(repository)),
  session: (request) => runSession(JSON.parse(request) as SessionRequest),

  async up(cluster) {
    // The cluster's processes find the pinned runtime on this PATH.
    process.env.PATH = searchPath();
    // `docker exec` forwards no signals, but the input ends if the caller is interrupted.
    const input = createInterface(process.stdin).on("close", () => process.exit(1));
    const [line] = (await once(input, "line")) as [string];
    const { shape, auths } = JSON.parse(line) as UpRequest;
    const { servers, nodes, small, combined = 1, diskBytes, offline, httpsPort, grpcPort } = shape;
    const options = {
      cluster,
      servers,
      nodes,
      small,
      combined,
      diskSize: diskBytes,
      offline,
      online: !offline || undefined,
      driver: "native",
    } as const;
    writePrivateFile(`${INSIDE.docker}/config.json`, JSON.stringify({ auths }));
    await withClusterLock(cluster, async () => {
      // The subnet must be free in the container, and the ports outside of it.
      if (findCluster(cluster) === undefined) writeShape({ ...(await choosePlan(options)).shape, httpsPort, grpcPort });
      await up(options, createProgress());
    });
  },

  export(cluster) {
    const { dir, shape } = readCluster(cluster);
    const files = CLIENT_FILES.map((file) => readFileSync(`${dir}/${file}`, "utf8"));
    return print(JSON.stringify({ shape, files }));
  },

  async resume(cluster) {
    for (const { disk } of findCluster(cluster)?.hosts ?? []) if (disk !== undefined) await resumeDisk(disk);
  },

  tunnel(cluster) {
    let plan: ClusterPlan | undefined;
    serveTunnel(process.stdin, process.stdout, () => {
      // A session opens its tunnel before the cluster exists.
      plan ??= findCluster(cluster);
      const file = plan && balancerConfigOf(plan).nodePortsFile;
      return file && existsSync(file) ? readFileSync(file, "utf8") : "{}\n";
    });
    return once(process.stdin, "end");
  },
};

const [action = "", argument = ""] = process.argv.slice(2);
try {
  await ACTIONS[action]!(argument);
} catch (thrown) {
  process.exitCode = reportFailure(thrown, "tri up");
}
process.exit();
