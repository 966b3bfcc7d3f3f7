/** Branded string types for the proxy configuration. Only the parsers produce them, which prevents injection. */

declare const parsed: unique symbol;
type Parsed<Name extends string> = string & { readonly [parsed]: { readonly [N in Name]: true } };

/** A host name in lower case, a wildcard such as `*.example.com`, or `*` for all hosts. */
export type HostPattern = Parsed<"HostPattern">;
/** The path of a URL: printable ASCII without spaces. */
export type UrlPath = Parsed<"UrlPath">;
/** A path without characters that are special in the proxy configuration. */
export type PlainPath = UrlPath & Parsed<"PlainPath">;
/** A plain path in which `$1` to `$9` refer to the groups of a regular expression. It may start with one. */
export type PathTemplate = Parsed<"PathTemplate">;
/** A regular expression without quotes and spaces, whose cost is bounded. */
export type RegexSource = Parsed<"RegexSource">;
/** A URL of the characters of a {@link HeaderValue}, and variables such as `$host`. */
export type UrlTemplate = Parsed<"UrlTemplate">;
export type HeaderName = Parsed<"HeaderName">;
export type CookieName = Parsed<"CookieName">;
/** An HTTP header value that contains no quotes, backslashes, variables or brackets. */
export type HeaderValue = Parsed<"HeaderValue">;
/** A CORS origin: scheme, host or wildcard host, and optional port. */
export type Origin = Parsed<"Origin">;
export type UserName = Parsed<"UserName">;
/** A hash in one of the formats of htpasswd. */
export type PasswordHash = Parsed<"PasswordHash">;
/** An HTTP header. The value is printable ASCII, and must be quoted. An empty value removes the header. */
export type Header = { readonly name: HeaderName; readonly value: Parsed<"HeaderText"> };

export const ANY_HOST = "*" as HostPattern;
/** Catch-all for hosts that match no rule. */
export const OTHER_HOSTS = "_" as HostPattern;
export const ROOT = "/" as PlainPath;

const HOST = /^(?:\*\.)?[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*$/;
/** Maximum length of a DNS name. */
const MAX_HOST = 253;
/** Maximum path length. A longer path would exceed the line length limit of the proxy's files. */
const MAX_PATH = 1024;
const URL_PATH = /^\/[!-~]*$/;
const PLAIN_PATH = /^\/[A-Za-z0-9/._-]*$/;
const COOKIE = /^[A-Za-z0-9_.-]{1,64}$/;
const HEADER_VALUE = /^[\w ,.:/*?&=#%+~@-]{1,1024}$/;
const ORIGIN = /^[a-z]{1,32}:\/\/(?:\*\.)?[A-Za-z0-9.-]{1,253}(?::\d{1,5})?$/;
const USER_NAME = /^\w[\w.@+-]{0,63}$/;
const PASSWORD_HASHES = [
  /^\$2[aby]\$(?:0[4-9]|[12]\d|3[01])\$[./A-Za-z\d]{53}$/,
  /^\$(?:apr)?1\$[./A-Za-z\d]{1,8}\$[./A-Za-z\d]{22}$/,
  /^\$[56]\$[./A-Za-z\d]{1,16}\$[./A-Za-z\d]{43,86}$/,
  /^\{SHA\}[+/A-Za-z\d]{27}=$/,
];
const HEADER = /^([A-Za-z][\w-]{0,63}):([ -~]*)$/;
/** Headers that delimit messages. Changing them would allow request smuggling. */
const FRAMING = /^(?:connection|content-length|te|transfer-encoding|upgrade)$/i;

/** The variables of nginx that a {@link UrlTemplate} may contain. */
const URL_VARIABLES = [
  "scheme",
  "pass_access_scheme",
  "host",
  "http_host",
  "best_http_host",
  "request_method",
  "request_uri",
  "escaped_request_uri",
] as const;
export type UrlVariable = (typeof URL_VARIABLES)[number];

export function parseUrlTemplate(text: string): UrlTemplate | undefined {
  const plain = text.replaceAll(/\$(\w+)/g, (all, name: UrlVariable) => (URL_VARIABLES.includes(name) ? "x" : all));
  return text.length <= MAX_PATH && HEADER_VALUE.test(plain) ? (text as UrlTemplate) : undefined;
}

export function parsePathTemplate(text: string): PathTemplate | undefined {
  return parsePlainPath(text.replaceAll(/\$[1-9]/g, "//")) && (text as PathTemplate);
}

export function parseUserName(text: string): UserName | undefined {
  return USER_NAME.test(text) ? (text as UserName) : undefined;
}

export function parsePasswordHash(text: string): PasswordHash | undefined {
  return PASSWORD_HASHES.some((format) => format.test(text)) ? (text as PasswordHash) : undefined;
}

/** Parses `Name: value`. */
export function parseHeader(line: string): Header | undefined {
  const [, name, value = ""] = HEADER.exec(line) ?? [];
  return name === undefined || FRAMING.test(name) ? undefined : ({ name, value: value.trim() } as Header);
}

export function parseHostPattern(text: string): HostPattern | undefined {
  return text.length <= MAX_HOST && HOST.test(text) ? (text as HostPattern) : undefined;
}

export function parseUrlPath(text: string): UrlPath | undefined {
  return text.length <= MAX_PATH && URL_PATH.test(text) ? (text as UrlPath) : undefined;
}

export function parsePlainPath(text: string): PlainPath | undefined {
  return text.length <= MAX_PATH && PLAIN_PATH.test(text) ? (text as PlainPath) : undefined;
}

export function parseCookieName(text: string): CookieName | undefined {
  return COOKIE.test(text) ? (text as CookieName) : undefined;
}

export function parseHeaderValue(text: string): HeaderValue | undefined {
  return HEADER_VALUE.test(text) ? (text as HeaderValue) : undefined;
}

export function parseOrigin(text: string): Origin | undefined {
  return ORIGIN.test(text) ? (text as Origin) : undefined;
}

/** Returns the wildcard pattern that matches a host, by replacing its first DNS label with `*`. */
export function wildcardOf(host: string): string {
  return `*${host.slice(Math.max(0, host.indexOf(".")))}`;
}
