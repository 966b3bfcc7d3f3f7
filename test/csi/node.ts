/** `node.ts DIR DRIVER...`: the node service of the test drivers, which also registers them. It runs in a pod. */
import { mkdirSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { promisify } from "node:util";
import { Server, ServerCredentials, type handleUnaryCall, status } from "@grpc/grpc-js";
import { type NodeServer, NodeService, NodeServiceCapability_RPC_Type } from "@trireme/proto/csi/v1/csi";
import { type RegistrationServer, RegistrationService } from "@trireme/proto/pluginregistration/api";
import { DRIVERS, type DriverName, fullName, runScript } from "./drivers.ts";

const [dir = "", ...drivers] = process.argv.slice(2);
const busy = new Set<string>();

/** Returns a handler that runs a script. Like real drivers, it rejects concurrent calls for one path. */
function handler<Request extends { volumeId: string; targetPath?: string; stagingTargetPath?: string }>(
  script: (request: Request) => string,
): handleUnaryCall<Request, object> {
  return (call, respond) => {
    const { volumeId: ID, stagingTargetPath = "", targetPath: TARGET = stagingTargetPath } = call.request;
    if (busy.has(TARGET)) return respond({ code: status.ABORTED, details: `an operation on ${TARGET} is pending` });
    busy.add(TARGET);
    const finish = (error: Error | null): void => {
      busy.delete(TARGET);
      console.log(call.getPath(), ID, error?.message ?? "ok");
      respond(error && { code: status.INTERNAL, details: error.message.slice(-300) }, {});
    };
    const hold = `hold-${basename(call.getPath())}`;
    const held = `(${script(call.request)}\n); while [ -d ${hold} ]; do touch ${hold}/held || true; sleep 0.1; done`;
    runScript(dir, held, { ID, TARGET }).then(() => finish(null), finish);
  };
}

function nodeService(driver: DriverName): NodeServer {
  const { stage, unstage = "" } = DRIVERS[driver];
  const capabilities = [{ rpc: { type: NodeServiceCapability_RPC_Type.STAGE_UNSTAGE_VOLUME } }];
  return {
    nodeGetInfo: (_, respond) => respond(null, { nodeId: process.env.NODE!, maxVolumesPerNode: 0n }),
    nodeGetCapabilities: (_, respond) => respond(null, { capabilities }),
    nodeStageVolume: handler(() => `if mounted $TARGET; then exit; fi\n${stage}`),
    nodeUnstageVolume: handler(() => `unmount $TARGET\n${unstage}`),
    nodePublishVolume: handler(
      ({ stagingTargetPath, readonly }) => `if mounted $TARGET; then exit; fi
        mounted ${stagingTargetPath}
        [ -d $TARGET ] || mkdir $TARGET
        mount --bind ${readonly ? "-r" : ""} ${stagingTargetPath} $TARGET`,
    ),
    nodeUnpublishVolume: handler(() => "unmount $TARGET; [ ! -d $TARGET ] || rmdir $TARGET"),
    nodeGetVolumeStats: (_, respond) => respond({ code: status.UNIMPLEMENTED }),
    nodeExpandVolume: (_, respond) => respond({ code: status.UNIMPLEMENTED }),
  };
}

for (const driver of drivers as DriverName[]) {
  const name = fullName(driver);
  mkdirSync(`/var/lib/kubelet/plugins/${name}`, { recursive: true });
  const endpoint = `/var/lib/kubelet/plugins/${name}/csi.sock`;
  const server = new Server();
  server.addService(NodeService, nodeService(driver));
  server.addService(RegistrationService, {
    getInfo: (_, respond) => respond(null, { type: "CSIPlugin", name, endpoint, supportedVersions: ["1.0.0"] }),
    notifyRegistrationStatus: ({ request }, respond) => {
      console.log(name, request);
      respond(null, {});
    },
  } satisfies RegistrationServer);
  for (const socket of [endpoint, `/var/lib/kubelet/plugins_registry/${name}-reg.sock`]) {
    rmSync(socket, { force: true });
    await promisify(server.bindAsync.bind(server))(`unix://${socket}`, ServerCredentials.createInsecure());
    process.on("exit", () => rmSync(socket, { force: true }));
  }
}
process.on("SIGTERM", () => process.exit());
