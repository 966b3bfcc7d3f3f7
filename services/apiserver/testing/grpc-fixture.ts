/** Test fixture: a gRPC client with default options, whose requests may omit fields. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Metadata, credentials } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import * as proto from "@trireme/proto/trireme/api/v1/manifest";
import type { ServerFixture } from "./server-fixture.ts";

const REQUESTS = {
  get: proto.GetRequest,
  list: proto.ListRequest,
  patch: proto.PatchRequest,
  delete: proto.DeleteRequest,
  scale: proto.ScaleRequest,
  why: proto.WhyRequest,
};

type Unary = (request: never, metadata: Metadata, done: (error: Error | null, response: unknown) => void) => unknown;
type Method = keyof typeof REQUESTS;
export type RequestOf<M extends Method> = proto.DeepPartial<ReturnType<(typeof REQUESTS)[M]["create"]>>;
type ResponseOf<M extends Method> = ReturnType<proto.ManifestServiceService[M]["responseDeserialize"]>;

export class GrpcFixture {
  readonly client: proto.ManifestServiceClient;

  /** Connects as the administrator. */
  constructor({ dir, ports }: ServerFixture) {
    const { cert, key } = readKeyPair(dir, "admin");
    const secure = credentials.createSsl(readFileSync(join(dir, "ca.crt")), Buffer.from(key), Buffer.from(cert));
    this.client = new proto.ManifestServiceClient(`127.0.0.1:${ports.grpc}`, secure, GRPC_TO_ADDRESS);
  }

  /** Makes a unary call. Rejects with a ServiceError. */
  call<M extends Method>(method: M, request: RequestOf<M>, headers: object = {}): Promise<ResponseOf<M>> {
    const metadata = new Metadata();
    for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
    const whole = REQUESTS[method].fromPartial(request as never) as never;
    return new Promise((resolve, reject) => {
      (this.client[method] as Unary).call(this.client, whole, metadata, (error, response) =>
        error === null ? resolve(response as ResponseOf<M>) : reject(error),
      );
    });
  }

  /** Creates or updates an object by server-side apply, and returns its metadata. */
  async put(object: RequestOf<"get">["object"], body: object): Promise<{ uid: string; resourceVersion: string }> {
    const { group, version, kind } = object!.resource as { group: string; version: string; kind: string };
    const apiVersion = group === "" ? version : `${group}/${version}`;
    const { metadata } = body as { metadata?: object };
    const whole = { apiVersion, kind, ...body, metadata: { name: object!.name, ...metadata } };
    const patch = Buffer.from(JSON.stringify(whole));
    const { json } = await this.call("patch", { object, type: proto.PatchType.APPLY, patch, fieldManager: "test" });
    return JSON.parse(json.toString()).metadata;
  }
}

/** Returns the reference to an object. */
export function ref<R>(resource: R, name: string, namespace = "default") {
  return { resource, namespace, name };
}

export function eventTypeName(type: proto.EventType): string {
  return Object.entries(proto.EventType).find(([, value]) => value === type)![0];
}
