import { readFileSync } from "node:fs";
import { type ChannelCredentials, type ClientOptions, credentials } from "@grpc/grpc-js";

/** Returns the arguments of a gRPC client for a store member. `identity` names a client certificate in `pkiDir`. */
export function storeChannel(pkiDir: string, identity = "store-apiserver"): [ChannelCredentials, ClientOptions] {
  const read = (file: string): Buffer => readFileSync(`${pkiDir}/${file}`);
  const tls = credentials.createSsl(read("store-ca.crt"), read(`${identity}.key`), read(`${identity}.crt`));
  // Clients connect by IP address, so override the TLS server name with a SAN that every store certificate includes.
  return [tls, { "grpc.ssl_target_name_override": "localhost", "grpc.enable_http_proxy": 0 }];
}
