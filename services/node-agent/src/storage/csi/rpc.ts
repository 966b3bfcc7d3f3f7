/** Calls to the sockets of drivers. The protocols are loaded on first use. */
import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { Client, type MethodDefinition, type ServiceError, credentials, status } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { NodeService } from "@trireme/proto/csi/v1/csi";
import { OPERATION_MS } from "../mounted/mount-points.ts";
import { childOf } from "../volumes/safe-path.ts";

/** After these codes the operation may still be running. */
const UNCERTAIN = new Set([
  status.CANCELLED,
  status.DEADLINE_EXCEEDED,
  status.UNAVAILABLE,
  status.RESOURCE_EXHAUSTED,
  status.ABORTED,
]);

/** Returns the gRPC status of an error of {@link Driver.call}. */
export function driverErrorCode(error: unknown): status | undefined {
  const code = (error as { cause?: Partial<ServiceError> }).cause?.code;
  return typeof code === "number" ? code : undefined;
}

/** Whether the driver has reported that the operation failed and is over. */
export function isFinal(error: unknown): boolean {
  return !UNCERTAIN.has(driverErrorCode(error) ?? status.UNAVAILABLE);
}

/** Makes one call on a connection of its own, since a driver that restarts replaces its socket. */
export async function callSocket<Q, A>(socket: string, method: MethodDefinition<Q, A>, request: Q): Promise<A> {
  // The address of a socket has at most 107 bytes.
  const dir = await open(dirname(socket), constants.O_DIRECTORY);
  const client = new Client(`unix:${childOf(dir, basename(socket))}`, credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
  });
  try {
    return await new Promise<A>((resolve, reject) => {
      const { path, requestSerialize, responseDeserialize } = method;
      const options = { deadline: Date.now() + OPERATION_MS };
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, options, (error, response) =>
        error ? reject(error) : resolve(response!),
      );
    });
  } finally {
    client.close();
    await dir.close();
  }
}

type Methods = typeof NodeService;
type RequestOf<K extends keyof Methods> = Parameters<Methods[K]["requestSerialize"]>[0];
type ResponseOf<K extends keyof Methods> = ReturnType<Methods[K]["responseDeserialize"]>;

export type Capabilities = Readonly<Record<"stage" | "stats" | "expand" | "singleNodeModes" | "mountGroup", boolean>>;

/** The Node service of a CSI driver. */
export class Driver {
  readonly name: string;
  private readonly socket: string;

  constructor(name: string, socket: string) {
    this.name = name;
    this.socket = socket;
  }

  async call<K extends keyof Methods>(name: K, request: RequestOf<K>): Promise<ResponseOf<K>> {
    const csi = await import("@trireme/proto/csi/v1/csi");
    const method = csi.NodeService[name] as unknown as MethodDefinition<RequestOf<K>, ResponseOf<K>>;
    return callSocket(this.socket, method, request).catch((cause: Error) => {
      const message = `CSI driver ${this.name}: ${basename(method.path)} failed: ${cause.message}`;
      throw new TriremeError("BadGateway", message, { cause });
    });
  }

  async capabilities(): Promise<Capabilities> {
    const { NodeServiceCapability_RPC_Type: Type } = await import("@trireme/proto/csi/v1/csi");
    const types = new Set((await this.call("nodeGetCapabilities", {})).capabilities.map(({ rpc }) => rpc?.type));
    return {
      stage: types.has(Type.STAGE_UNSTAGE_VOLUME),
      stats: types.has(Type.GET_VOLUME_STATS),
      expand: types.has(Type.EXPAND_VOLUME),
      singleNodeModes: types.has(Type.SINGLE_NODE_MULTI_WRITER),
      mountGroup: types.has(Type.VOLUME_MOUNT_GROUP),
    };
  }
}
