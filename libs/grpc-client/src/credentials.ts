import { isIP } from "node:net";
import type { PeerCertificate } from "node:tls";
import { type ChannelCredentials, type ChannelOptions, credentials } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import { checkServer } from "@trireme/client";

/** Client identity: a certificate (PEM), a bearer token, or a function that returns the current token. */
export type Identity =
  | { readonly cert: string | Buffer; readonly key: string | Buffer; readonly token?: undefined }
  | { readonly token: string | (() => string); readonly cert?: undefined; readonly key?: undefined };

/** Credentials and options of a gRPC channel. */
export interface Channel {
  readonly credentials: ChannelCredentials;
  readonly options: ChannelOptions;
}

/** Maximum response size, the same as the server's. Larger lists must be paginated. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;

/**
 * Channel options. Keepalive detects a silently failed server within three seconds. Reconnect backoff is capped at one
 * second instead of gRPC's default of two minutes.
 */
const CHANNEL: ChannelOptions = {
  "grpc.max_receive_message_length": MAX_RESPONSE_BYTES,
  "grpc.keepalive_time_ms": 2000,
  "grpc.keepalive_timeout_ms": 1000,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
  // Disable gRPC's built-in retries: Transport decides which calls are safe to retry.
  "grpc.enable_retries": 0,
};

/**
 * Keepalive of the connection for calls that cannot be repeated. Closing it makes their outcome unknown, so it must
 * outlast the stalls of a busy client or server.
 */
export const SLOW_KEEPALIVE: ChannelOptions = { "grpc.keepalive_time_ms": 10_000, "grpc.keepalive_timeout_ms": 20_000 };

/**
 * Placeholder TLS server name for IP addresses, which gRPC cannot verify. The certificate is still checked against the
 * IP.
 */
const SERVER_NAME = "kubernetes";

/** Returns the channel settings for the server at `address` (`host:port`). */
export function channelTo(address: string, ca: string | Buffer, identity: Identity): Channel {
  const at = address.lastIndexOf(":");
  const host = address.slice(0, at).replace(/^\[(.*)\]$/, "$1");
  const port = Number(address.slice(at + 1));
  if (at <= 0 || !Number.isInteger(port) || port < 1) {
    throw new TriremeError("BadRequest", `invalid server address ${JSON.stringify(address)}: must be host:port`);
  }
  const { cert, key } = identity;
  const isAddress = isIP(host) !== 0;
  const verify = {
    checkServerIdentity: (name: string, certificate: PeerCertificate) =>
      checkServer(isAddress ? host : name, certificate),
  };
  return {
    credentials:
      cert === undefined || key === undefined
        ? credentials.createSsl(Buffer.from(ca), null, null, verify)
        : credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert), verify),
    options: isAddress ? { ...CHANNEL, "grpc.ssl_target_name_override": SERVER_NAME } : CHANNEL,
  };
}
