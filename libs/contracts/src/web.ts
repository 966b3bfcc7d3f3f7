/** The endpoints that the web interface needs besides the Kubernetes API. Times are milliseconds since the epoch. */

/** The pages of the web interface. Public: they contain no data. */
export const UI_PATH = "/ui";

/** POST returns a {@link LoginCode} for the caller. The link is `/ui/login#code=CODE`. */
export const LOGIN_CODES_PATH = "/trireme/v1/login-codes";

/**
 * Public. POST `{code}` returns a {@link Session}, once per code. POST of an {@link AuthorizationCode} returns the
 * issuer's ID token as the session.
 */
export const SESSIONS_PATH = "/trireme/v1/sessions";

/** POST ends the session that sends it. Other credentials stay valid. */
export const LOGOUT_PATH = "/trireme/v1/logout";

/** Public. GET returns {@link LoginOptions}. */
export const LOGIN_OPTIONS_PATH = "/trireme/v1/login-options";

export interface LoginCode {
  readonly code: string;
  readonly expiresAt: number;
  /** The SHA-256 fingerprints of the certificates of the servers that responded. */
  readonly fingerprints: readonly { readonly server: string; readonly sha256: string }[];
  /** The host name of the web interface, if it has one with a valid certificate. */
  readonly host?: string | undefined;
  /** A name of the loopback address for which all servers present the same certificate. Set if the query has `loopback=true`. */
  readonly loopback?: { readonly host: string; readonly sha256: string } | undefined;
}

/** The result of a login at an OpenID Connect issuer, which the server exchanges for an ID token. */
export interface AuthorizationCode {
  readonly issuer: string;
  readonly code: string;
  readonly codeVerifier: string;
  readonly redirectUri: string;
}

/** A bearer token with the identity of the user who requested the code. */
export interface Session {
  readonly token: string;
  readonly expiresAt: number;
}

/** The OpenID Connect issuers at which the browser can log in, by the authorization code flow with PKCE. */
export interface LoginOptions {
  readonly issuers: readonly {
    readonly url: string;
    readonly clientId: string;
    readonly authorizationEndpoint: string;
  }[];
}

/**
 * A WebSocket with the protocol {@link WATCH_PROTOCOL} that carries many watches. Browsers send their token as the further
 * protocol `base64url.bearer.authorization.k8s.io.TOKEN`. Messages are JSON text.
 */
export const WATCHES_PATH = "/trireme/v1/watches";
export const WATCH_PROTOCOL = "v1.watches.trireme.dev";

/** Starts or stops a watch. `path` is that of a list, with the query of a watch. Each is authorized like a plain watch. */
export type WatchRequest =
  | { readonly id: number; readonly path: string; readonly table?: boolean; readonly dropManagedFields?: boolean }
  | { readonly id: number; readonly stop: true };

/**
 * An event as in a plain watch, with bookmarks. `ERROR` has a Status and ends the watch. So does `END`, after which the
 * client resumes. A message with the id 0 and the type `PING` is sent every 5 s.
 */
export interface WatchMessage {
  readonly id: number;
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR" | "END" | "PING";
  readonly object?: unknown;
}

/**
 * GET with `namespace` and one or more `object=RESOURCE.GROUP/NAME` returns `{items}`, the diagnoses of `tri why`, with the
 * caller's permissions. Objects that do not exist are left out.
 */
export const WHY_PATH = "/trireme/v1/why";

/** GET returns the caller's {@link VisibleNamespaces}. For all authenticated users. */
export const NAMESPACES_PATH = "/trireme/v1/namespaces";

export interface VisibleNamespaces {
  /** Whether the caller may list the pods of all namespaces at once. */
  readonly all: boolean;
  /** The namespaces in which the caller may list pods. */
  readonly namespaces: readonly string[];
}

/** GET returns a {@link ClusterStatus}, also without a quorum. For administrators and `system:monitoring`. */
export const CLUSTER_PATH = "/trireme/v1/cluster";

export interface ClusterStatus {
  /** The server that responded. */
  readonly server: string;
  readonly servers: readonly ServerStatus[];
  /** The largest users of the store, the largest first. */
  readonly largest?: readonly StoreUser[] | undefined;
}

/** The objects of one resource in one namespace. */
export interface StoreUser {
  /** Such as `configmaps` or `jobs.batch`. */
  readonly resource: string;
  /** Empty for a resource without namespaces. */
  readonly namespace: string;
  readonly bytes: number;
}

/** Percentages of the store's quota: where the warning begins, and where writes that add data are rejected. */
export const QUOTA_PERCENT = { warning: 80, users: 90, smallUpdates: 92, components: 95 } as const;

export interface ServerStatus {
  readonly name: string;
  readonly address: string;
  readonly isLearner: boolean;
  /** Why the server or its store did not respond. The fields below, or only `raft`, are then missing. */
  readonly problem?: string | undefined;
  /** Whether the server has responded, but its store has taken too long. */
  readonly isSlow?: boolean | undefined;
  readonly version?: string | undefined;
  /** The SHA-256 fingerprint of the certificate that the server presents to browsers. */
  readonly fingerprint?: string | undefined;
  readonly raft?:
    | {
        /** `candidate` while the member knows no leader. */
        readonly role: "leader" | "follower" | "candidate" | "learner";
        readonly term: number;
        readonly commitIndex: number;
        readonly appliedIndex: number;
        readonly revision: number;
        /** Of all keys with their history. */
        readonly sizeBytes: number;
        readonly memberId: string;
        /** Of the live keys, which the quota limits. */
        readonly liveBytes: number;
        /** 0 if unknown. */
        readonly quotaBytes: number;
        /** The alarms of all members, as far as this one has applied them. */
        readonly alarms: readonly { readonly memberId: string; readonly type: "NOSPACE" | "CORRUPT" }[];
        readonly uptimeSeconds?: number | undefined;
        readonly diskHangs?: boolean | undefined;
        /** Whether the member rejects new keys because its disk is full. */
        readonly diskFull?: boolean | undefined;
      }
    | undefined;
  /** Whether the server's NATS server does not respond. */
  readonly isNatsDown?: boolean | undefined;
  readonly certificates?: readonly { readonly name: string; readonly notAfter: number }[] | undefined;
  readonly actors?:
    | readonly {
        readonly component: string;
        readonly behaviour: string;
        readonly id: string;
        readonly mailboxDepth: number;
        readonly restarts: number;
      }[]
    | undefined;
}
