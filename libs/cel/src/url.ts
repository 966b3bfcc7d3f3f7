/** The parts of an absolute URI or an absolute path, as Go's `net/url` splits them. Absent parts are empty. */
export interface Url {
  readonly scheme: string;
  /** The host, including any port and IPv6 brackets. */
  readonly host: string;
  readonly hostname: string;
  readonly port: string;
  readonly escapedPath: string;
  /** The query string, without the leading `?`. */
  readonly query: string;
}

/** Matches a host made of valid ASCII host characters, percent escapes and non-ASCII characters. */
const HOST = /^(?:[\w!$&'()*+,;=:[\]<>".~\u0080-\uffff-]|%[\da-fA-F]{2})*$/;
const USER = /^[\w.:~!$&'()*+,;=%@-]*$/;
const INVALID_ESCAPE = /%(?![\da-fA-F]{2})/;
/** Matches path characters that Go's `EscapedPath` escapes. */
const UNSAFE_IN_PATH = /[^\w.~$&+,/:;=@!'()*[\]%-]/gu;

/** Parses an absolute URI or an absolute path. Returns undefined if the text is neither. */
export function parseUrl(text: string): Url | undefined {
  // oxlint-disable-next-line no-control-regex
  if (/[\0-\x1f\x7f]/.test(text)) return undefined;
  const scheme = /^([a-z][a-z\d+.-]*):/i.exec(text)?.[1] ?? "";
  const hash = text.indexOf("#");
  const rest = text.slice(scheme === "" ? 0 : scheme.length + 1, hash === -1 ? undefined : hash);
  const question = rest.indexOf("?");
  const query = question === -1 ? "" : rest.slice(question + 1);
  let path = question === -1 ? rest : rest.slice(0, question);
  const opaque = scheme !== "" && !path.startsWith("/");
  if (!opaque && !path.startsWith("/")) return undefined;
  let authority = "";
  if (scheme !== "" && path.startsWith("//")) {
    const end = path.indexOf("/", 2);
    authority = end === -1 ? path.slice(2) : path.slice(2, end);
    path = end === -1 ? "" : path.slice(end);
  }
  const host = hostOf(authority);
  if (host === undefined || (!opaque && INVALID_ESCAPE.test(path))) return undefined;
  const escapedPath = opaque ? "" : path.replaceAll(UNSAFE_IN_PATH, encodeURIComponent);
  return { scheme: scheme.toLowerCase(), ...host, escapedPath, query };
}

function hostOf(authority: string): { host: string; hostname: string; port: string } | undefined {
  const at = authority.lastIndexOf("@");
  if (at !== -1 && !USER.test(authority.slice(0, at))) return undefined;
  const host = authority.slice(at + 1);
  if (!HOST.test(host)) return undefined;
  const bracket = host.lastIndexOf("]");
  if (host.startsWith("[") !== (bracket !== -1)) return undefined;
  const colon = bracket === -1 ? host.lastIndexOf(":") : bracket + 1;
  const suffix = colon === -1 ? "" : host.slice(colon);
  if (!/^(?::\d*)?$/.test(suffix)) return undefined;
  const name = colon === -1 ? host : host.slice(0, colon);
  // Multiple colons indicate an IPv6 address without brackets, which is invalid.
  if (bracket === -1 && name.includes(":")) return undefined;
  return { host, hostname: name.replaceAll(/^\[|\]$/g, ""), port: suffix.slice(1) };
}

/** Decodes a query parameter name or value. Invalid UTF-8 is replaced with U+FFFD. */
function decode(text: string): string {
  return new URLSearchParams(`k=${text}`).get("k") ?? "";
}

/** Returns the values of each parameter in a query. Malformed parameters are skipped, as in Go. */
export function queryParameters(query: string): Map<string, string[]> {
  const parameters = new Map<string, string[]>();
  for (const part of query.split("&")) {
    if (part === "" || part.includes(";") || INVALID_ESCAPE.test(part)) continue;
    const equals = part.indexOf("=");
    const key = decode(equals === -1 ? part : part.slice(0, equals));
    const value = equals === -1 ? "" : decode(part.slice(equals + 1));
    const values = parameters.get(key);
    if (values === undefined) parameters.set(key, [value]);
    else values.push(value);
  }
  return parameters;
}
