/** Renders HTTP basic authentication (RFC 7617) for haproxy. */
import { createHash } from "node:crypto";
import {
  HTPASSWD_KEY,
  type IngressOptions,
  type IngressTarget,
  MAX_USERS_BYTES,
  MAX_USERS_COST_MS,
  type ProxyUser,
  costOfUsers,
  parseHtpasswd,
  parseLogins,
} from "@trireme/contracts";
import { dividedTables } from "./shares.ts";

/** The users of one Secret. */
export interface UserList {
  /** Changes with the content, which invalidates the cached credentials. */
  readonly id: string;
  readonly namespace: string;
  readonly users: readonly ProxyUser[];
}

/** CPU time that the password checks of one namespace may use in 10 s. Further checks get the status 429. */
const BUDGET_MS = 2000;

type SecretData = Readonly<Record<string, Uint8Array>>;

export const APR1_FILE = "apr1.lua";

/** Apache's variant of MD5-crypt, the default of htpasswd, which crypt(3) lacks. Returns the part after the salt. */
export const APR1_SCRIPT = String.raw`
local DIGITS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
local ORDER = { { 1, 7, 13 }, { 2, 8, 14 }, { 3, 9, 15 }, { 4, 10, 16 }, { 5, 11, 6 }, { 12 } }
core.register_fetches("apr1", function(txn, salt)
  local password = txn.sf:http_auth_pass()
  if #password > 255 then return "" end
  local function md5(text) return txn.sc:digest(text, "md5") end
  local input = password .. "$apr1$" .. salt .. md5(password .. salt .. password):rep(16):sub(1, #password)
  local length = #password
  while length > 0 do
    input = input .. (length & 1 == 1 and "\0" or password:sub(1, 1))
    length = length >> 1
  end
  local sum = md5(input)
  for round = 0, 999 do
    local middle = (round % 3 > 0 and salt or "") .. (round % 7 > 0 and password or "")
    sum = md5(round & 1 == 1 and password .. middle .. sum or sum .. middle .. password)
  end
  local text = ""
  for _, group in ipairs(ORDER) do
    local bits = 0
    for _, at in ipairs(group) do bits = bits << 8 | sum:byte(at) end
    for _ = 0, #group do
      text = text .. DIGITS:sub((bits & 63) + 1, (bits & 63) + 1)
      bits = bits >> 6
    end
  end
  return text
end)
`;

/** Returns the htpasswd file for a Secret. Passwords in clear are hashed, so that they reach no file of the node. */
function htpasswdIn(data: SecretData, { hasLogins }: IngressOptions): string {
  if (!hasLogins) return Buffer.from(data[HTPASSWD_KEY] ?? []).toString();
  const logins = parseLogins(Object.values(data).map((value) => Buffer.from(value).toString())) ?? [];
  return logins
    .map(({ name, password }) => `${name}:{SHA}${createHash("sha1").update(password).digest("base64")}`)
    .join("\n");
}

/** Returns the users by target name. A target is missing if its Secret is missing, invalid or over a limit. */
export function userListsOf(
  targets: readonly IngressTarget[],
  dataOf: (namespace: string, secret: string) => SecretData,
): Map<string, UserList> {
  const lists = new Map<string, UserList>();
  const costs = new Map<string, number>();
  const sizes = new Map<string, number>();
  const protectedTargets = targets.flatMap(({ name, options, users }) =>
    users === undefined ? [] : { name, options, ...users },
  );
  for (const group of Map.groupBy(protectedTargets, ({ namespace, secret }) => `${namespace}/${secret}`).values()) {
    const { namespace, options, secret } = group[0]!;
    const data = dataOf(namespace, secret);
    const values = options.hasLogins ? Object.values(data) : [data[HTPASSWD_KEY] ?? []];
    const size = values.reduce((sum, { length }) => sum + length, sizes.get(namespace) ?? 0);
    if (size > MAX_USERS_BYTES) continue;
    sizes.set(namespace, size);
    const users = parseHtpasswd(htpasswdIn(data, options));
    if (typeof users === "string") continue;
    const cost = (costs.get(namespace) ?? 0) + costOfUsers(users);
    if (cost > MAX_USERS_COST_MS) continue;
    costs.set(namespace, cost);
    const id = createHash("sha256")
      .update(JSON.stringify([namespace, secret, users]))
      .digest("hex")
      .slice(0, 32);
    for (const { name } of group) lists.set(name, { id, namespace, users });
  }
  return lists;
}

const isApr1 = ({ hash }: ProxyUser): boolean => hash.startsWith("$apr1$");
const isSha1 = ({ hash }: ProxyUser): boolean => hash.startsWith("{SHA}");

export const needsScript = (lists: Iterable<UserList>): boolean => [...lists].some(({ users }) => users.some(isApr1));

/** Renders the sections that the rules of {@link authentication} refer to. */
export function userSections(lists: Iterable<UserList>): string[] {
  const distinct = [...new Set(lists)];
  const namespaces = distinct.map(({ namespace }) => namespace);
  return [
    ...dividedTables("verified", namespaces, 20_000, "type string len 100 expire 1h"),
    ...distinct.flatMap(({ id, users }) => [
      `userlist ${id}`,
      ...users.flatMap((user) => (isApr1(user) || isSha1(user) ? [] : `  user ${user.name} password '${user.hash}'`)),
    ]),
  ];
}

/** Renders the rules of a backend. Verified credentials are cached, because hashes are slow by design. */
export function authentication({ id, namespace, users }: UserList, realm: string): string[] {
  const isVerified = "{ var(txn.verified) -m found }";
  const isChecked = "{ var(txn.checked) -m found }";
  const isUser = ({ name }: ProxyUser): string => `{ http_auth_user -m str -- ${name} }`;
  const matches = (user: ProxyUser): string => {
    if (isSha1(user)) return `{ http_auth_pass,sha1,base64 -m str ${user.hash.slice("{SHA}".length)} }`;
    const [, , salt, sum] = user.hash.split("$");
    return isApr1(user) ? `{ lua.apr1(${salt}) -m str ${sum} }` : `{ http_auth(${id}) }`;
  };
  const maxChecks = Math.floor(BUDGET_MS / Math.max(...users.map(({ costMs }) => costMs)));
  const rules = [
    // With several headers, the cache and the check would read different ones.
    "deny status 400 if { req.fhdr_cnt(authorization) gt 1 }",
    `set-var(txn.credentials) req.fhdr(authorization),sha2(256),hex,concat(${id})`,
    `set-var(txn.verified) bool(1) if { var(txn.credentials),in_table(verified.${namespace}) }`,
    ...users.map((user) => `set-var(txn.checked) bool(1) if !${isVerified} ${isUser(user)}`),
    // The frontend tracks the namespace in counter 1.
    `deny status 429 if ${isChecked} { sc_gpc0_rate(1) ge ${maxChecks} }`,
    `sc-inc-gpc0(1) if ${isChecked}`,
    ...users.map((user) => `set-var(txn.verified) bool(1) if ${isChecked} ${isUser(user)} ${matches(user)}`),
    `auth realm '${realm}' unless ${isVerified}`,
    `track-sc2 var(txn.credentials) table verified.${namespace}`,
  ].map((rule) => `  http-request ${rule}`);
  // Haproxy 2.6 has three counters. If a rate limit has taken counter 2, the pod's response adds the entry instead.
  return [...rules, `  stick store-request var(txn.credentials) table verified.${namespace}`];
}
