/** Matches `imagePullSecrets` credentials to images, as kubelet does. */
import { createHash } from "node:crypto";
import type { Secret } from "@trireme/api";
import { ownValue, tryParseJson } from "@trireme/base";
import { registryHost, repositoryOf } from "@trireme/contracts";

/** The subset of CRI's AuthConfig that a Docker config file can set. */
export interface Credentials {
  readonly username?: string;
  readonly password?: string;
  readonly identityToken?: string;
}

/** Identifies a pull credential by its source Secret and a content hash. */
export interface SecretIdentity {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  /** SHA-256 of the credentials. */
  readonly hash: string;
}

export interface PullCredential {
  readonly credentials: Credentials;
  readonly secret: SecretIdentity;
}

/** A credential and the images to which it applies. */
export interface KeyringEntry extends PullCredential {
  /** Registry host and optional path prefix. The host's DNS labels may be globs. */
  readonly location: string;
}

/** Maximum length of a DNS name plus port. Longer patterns cannot match any registry. */
const MAX_HOST = 260;
/** Maximum number of keyring entries per pod. Each costs a glob match and possibly a pull attempt. */
const MAX_ENTRIES = 256;

/** Returns the credentials of a Secret; undefined if it has none or they are malformed. */
export function keyringEntries(secret: Secret): readonly KeyringEntry[] | undefined {
  const isJson = secret.type === "kubernetes.io/dockerconfigjson";
  if (!isJson && secret.type !== "kubernetes.io/dockercfg") return undefined;
  const data = ownValue(secret.data, isJson ? ".dockerconfigjson" : ".dockercfg") ?? "";
  const file = objectOf(tryParseJson(Buffer.from(data, "base64").toString()));
  const auths = isJson ? objectOf(file?.["auths"]) : file;
  if (auths === undefined) return undefined;
  const { namespace = "", name, uid = "" } = secret.metadata;
  return Object.entries(auths).map(([address, entry]) => {
    const credentials = credentialsOf(objectOf(entry) ?? {});
    const hash = createHash("sha256").update(JSON.stringify(credentials)).digest("hex");
    return { location: locationOf(address), credentials, secret: { namespace, name, uid, hash } };
  });
}

/** Returns the credentials in a Docker config file that match an image; undefined if the file is malformed. */
export function fileCredentials(text: string, image: string): readonly Credentials[] | undefined {
  const auths = objectOf(objectOf(tryParseJson(text))?.["auths"]);
  if (auths === undefined) return undefined;
  const entries = Object.entries(auths).map(([address, entry]) => ({ location: locationOf(address), entry }));
  return findCredentials(entries, image).map(({ entry }) => credentialsOf(objectOf(entry) ?? {}));
}

/** Returns the entries that match an image, most specific path first. */
export function findCredentials<T extends Pick<KeyringEntry, "location">>(
  entries: readonly T[],
  image: string,
): readonly T[] {
  const repository = repositoryOf(image);
  const matching = entries.slice(0, MAX_ENTRIES).filter(({ location }) => matchesLocation(location, repository));
  // Reverse lexical order, as in kubelet, so that globs come last.
  return matching.toSorted((a, b) => (a.location === b.location ? 0 : a.location < b.location ? 1 : -1));
}

function objectOf(value: unknown): Record<string, unknown> | undefined {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : undefined;
}

function credentialsOf(entry: Record<string, unknown>): Credentials {
  const text = (key: string): string => (typeof entry[key] === "string" ? entry[key] : "");
  // If an identity token is set, it is used instead of the password.
  if (text("identitytoken") !== "") return { identityToken: text("identitytoken") };
  const auth = Buffer.from(text("auth"), "base64").toString();
  const colon = auth.indexOf(":");
  if (colon === -1) return { username: text("username"), password: text("password") };
  // Without the lookbehind, the match takes quadratic time.
  return { username: auth.slice(0, colon), password: auth.slice(colon + 1).replace(/(?<!\0)\0+$/, "") };
}

/** Strips the scheme and API version from a registry address. */
function locationOf(address: string): string {
  const bare = address.replace(/^https?:\/\//, "");
  const slash = bare.indexOf("/");
  if (slash === -1) return registryHost(bare);
  const path = bare.slice(slash).replace(/^\/v[12]\//, "/");
  return registryHost(bare.slice(0, slash)) + (path === "/" ? "" : path);
}

function matchesLocation(location: string, repository: string): boolean {
  const [glob, globPath] = splitHost(location);
  const [host, path] = splitHost(repository);
  if (glob.length > MAX_HOST || !path.startsWith(globPath)) return false;
  const [globName = "", globPort] = glob.split(":");
  const [name = "", port] = host.split(":");
  const labels = name.split(".");
  const globs = globName.split(".");
  if (globPort !== port || globs.length !== labels.length) return false;
  return globs.every((one, index) => matchesGlob(one, labels[index]!));
}

function splitHost(location: string): [string, string] {
  const slash = location.indexOf("/");
  return slash === -1 ? [location, ""] : [location.slice(0, slash), location.slice(slash)];
}

/** Matches a glob like Go's `path.Match`: `*`, `?`, `[a-z]`, `[^a]` and `\`. Runs in O(glob length * text length). */
function matchesGlob(glob: string, text: string): boolean {
  // Offsets in `text` at which a match of the tokens so far can end.
  let reached = new Set([0]);
  for (const [token] of glob.matchAll(/\[\^?(?:\\.|[^\]\\])+\]|\\.|./gs)) {
    const next = new Set<number>();
    if (token === "*") {
      const [first = text.length + 1] = reached;
      for (let at = first; at <= text.length; at++) next.add(at);
    } else {
      for (const at of reached) if (at < text.length && matchesOne(token, text[at]!)) next.add(at + 1);
    }
    reached = next;
  }
  return reached.has(text.length);
}

function matchesOne(token: string, char: string): boolean {
  if (token === "?") return true;
  if (token.length === 1 || token.startsWith("\\")) return token.at(-1) === char;
  const isNegated = token[1] === "^";
  const ranges = token.slice(isNegated ? 2 : 1, -1).matchAll(/\\?(.)(?:-\\?(.))?/gs);
  return [...ranges].some(([, from = "", to = from]) => from <= char && char <= to) !== isNegated;
}
