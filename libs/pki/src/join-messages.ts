/** JSON messages for the join protocol. Older releases ignore or omit newer fields. */

/**
 * Unauthenticated endpoint that serves the cluster CA certificate (PEM). Join tokens contain the certificate's hash.
 */
export const CA_PATH = "/trireme/v1/ca";
/** Endpoint that serves the node CA certificate (PEM), which nodes use to verify each other. */
export const NODE_CA_PATH = "/trireme/v1/node-ca";
/** Endpoint for joining the cluster. Requires a join token. */
export const JOIN_PATH = "/trireme/v1/join";
/** Endpoint for renewing a node's certificates and NATS JWTs. Requires the node's client certificate. */
export const RENEW_PATH = "/trireme/v1/renew";
/**
 * Endpoint for renewing a node whose certificate is invalid. The body is the node's `name` and a `HostProof` of its
 * {@link IdentityRequests}. A replay is harmless: the response is useless without the node's private keys.
 */
export const HOST_RENEW_PATH = "/trireme/v1/renew-host";
/**
 * Endpoint for changing a node's address. The body is that of {@link HOST_RENEW_PATH}, with `address` in the signed
 * message. The connection must come from that address.
 */
export const MOVE_PATH = "/trireme/v1/move";

/** The newest format of stored objects that this release reads. Each server reports it in its host record. */
export const STORAGE_FORMAT = 9;
/** The first format with `isHandOver` in the request of a claim. */
export const HAND_OVER_FORMAT = 9;
/** The first format with `safeguards` in a HealthReport. */
export const SAFEGUARDS_FORMAT = 9;
/** The first format with `crashed` in a revision of a Project. */
export const CRASHES_FORMAT = 9;
/** The first format with `images` in the replacement of a volume. */
export const REPLACEMENT_IMAGES_FORMAT = 9;
/** The format of 0.5.0, the first release. */
export const FIRST_STORAGE_FORMAT = 8;

export type HostRole = "server" | "node";

/** Certificate requests (PKCS #10, PEM) and public keys for the bus (nkeys, `U...`), by file name. */
export interface IdentityRequests {
  readonly certificates: Readonly<Record<string, string>>;
  readonly bus: Readonly<Record<string, string>>;
}

export interface JoinRequest extends IdentityRequests {
  /** The `<id>.<secret>` part of the join token. */
  readonly token: string;
  readonly role: HostRole;
  readonly name: string;
  readonly address: string;
  /** A certificate request signed with the host key, which identifies the machine. Its CN is `name`. */
  readonly host: string;
  /** Name of the machine to replace. The join is rejected unless the token names the same machine. */
  readonly replace?: string;
  /** The {@link STORAGE_FORMAT} of its release. */
  readonly storageFormat: number;
}

/** Name and address of a server. */
export interface ServerAddress {
  readonly name: string;
  readonly address: string;
}

/** Cluster settings sent to every joining machine. */
export interface ClusterFacts {
  readonly cluster: string;
  readonly servers: readonly ServerAddress[];
  readonly serviceCidr: string;
  readonly podCidr: string;
  readonly nodePortRange: string;
}

/** Signed certificates (PEM) and NATS user JWTs, keyed by file name. */
export interface SignedIdentities {
  readonly certificates: Readonly<Record<string, string>>;
  readonly bus: Readonly<Record<string, string>>;
  /** The certificates (PEM) of the cluster CA that a node must trust: one, or two during a rotation. */
  readonly ca?: string;
}

/** Response to a join: signed identities for a node, the shared directory for a server. */
export interface JoinAnswer extends ClusterFacts, SignedIdentities {
  /** Base64-encoded shared files, keyed by name. Sent only to servers. */
  readonly shared?: Readonly<Record<string, string>>;
  /** Machine that this one replaces. */
  readonly replace?: string;
}

/** Returns the name of the kube-system ConfigMap that records a machine. */
export function hostRecordName(host: string): string {
  return `trireme-host-${host}`;
}

interface StoredRecord {
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>> | undefined;
}

/**
 * Returns the name of a server that has not reported a storage format, whether it is running or not. `configMaps` are
 * those of kube-system. A release must not write a new format while there is such a server.
 */
export function serverOlderThan(format: number, configMaps: Iterable<StoredRecord>): string | undefined {
  const prefix = hostRecordName("");
  const isOlder = ({ data, metadata }: StoredRecord): boolean =>
    metadata.name.startsWith(prefix) && data?.["role"] === "server" && Number(data["storageFormat"] ?? 0) < format;
  return [...configMaps].find(isOlder)?.metadata.name.slice(prefix.length);
}

/** Returns the name of a token's Secret in kube-system, as in Kubernetes. */
export function tokenSecretName(id: string): string {
  return `bootstrap-token-${id}`;
}

/** Secret type for join tokens. */
export const TOKEN_SECRET_TYPE = "bootstrap.kubernetes.io/token";

/** The data in a join token Secret. All values are strings. */
export interface TokenData {
  readonly "token-id": string;
  /** {@link joinSecretHash} of the secret. */
  readonly "token-secret-hash": string;
  /** RFC 3339. */
  readonly expiration: string;
  readonly "usage-trireme-join": HostRole;
  /** Host id of the machine that used the token. */
  readonly "used-by-host"?: string;
  readonly "used-by-name"?: string;
  /** Reason why the token is no longer valid, even for the machine that used it. */
  readonly spent?: string;
  /** Name of the machine that the joining one may replace. */
  readonly replace?: string;
  /** Expected address of the joining machine, if it differs from the source address (load balancer or NAT). */
  readonly address?: string;
}

/** The data in a machine's ConfigMap. All values are strings. */
export interface HostData {
  readonly role: HostRole;
  readonly address: string;
  /** Host id; see {@link hostIdOf}. */
  readonly hostId: string;
  readonly joined: string;
  /** On a server: the newest format of stored objects that it reads. */
  readonly storageFormat?: string;
  /** On a server: the SHA-256 (hex) of the public key of its NATS routes. */
  readonly routeKey?: string;
}
