import { parseTime } from "@trireme/api";
import { compilePattern, parseUrl } from "@trireme/cel";
import ipaddr from "ipaddr.js";

type Check = (text: string) => boolean;

/** IPv4 addresses may have leading zeros, as in Kubernetes. */
const isIpv4: Check = (text) =>
  /^\d+\.\d+\.\d+\.\d+$/.test(text) && text.split(".").every((part) => Number(part) <= 255);
const isIpv6: Check = (text) => text.includes(":") && !text.includes("%") && ipaddr.IPv6.isValid(text);

const isCidr: Check = (text) => {
  const [address = "", length = "", ...rest] = text.split("/");
  if (rest.length > 0 || !/^\d{1,3}$/.test(length)) return false;
  return (isIpv4(address) && Number(length) <= 32) || (isIpv6(address) && Number(length) <= 128);
};

const LABEL = /^[\p{L}\p{S}\d](?:[\p{L}\p{S}\d-]{0,61}[\p{L}\p{S}\d])?$/u;

const isHostname: Check = (text) => {
  if (text.length > 255) return false;
  const labels = text.split(".");
  return labels.every((label) => LABEL.test(label)) && (labels.length === 1 || /^\p{L}{2,63}$/u.test(labels.at(-1)!));
};

const WORD = "[\\w!#$%&'*+/=?^`{|}~\\u0080-\\uffff-]+";
const ADDRESS = new RegExp(`^(?:${WORD}(?:\\.${WORD})*|"[^"\\\\]*")@${WORD}(?:\\.${WORD})*$`);

/** Accepts email addresses such as `a@example.com` or `Ada <a@example.com>`. */
const isEmail: Check = (text) => {
  const open = text.endsWith(">") ? text.lastIndexOf("<") : -1;
  return ADDRESS.test(open === -1 ? text : text.slice(open + 1, -1));
};

const digitsOf = (text: string): number[] => Array.from(text, (digit) => (digit === "X" ? 10 : Number(digit)));

const isIsbn10: Check = (text) => {
  const code = text.replaceAll(/[\s-]/g, "");
  return /^\d{9}[\dX]$/.test(code) && digitsOf(code).reduce((sum, digit, at) => sum + digit * (at + 1), 0) % 11 === 0;
};

const isIsbn13: Check = (text) => {
  const code = text.replaceAll(/[\s-]/g, "");
  return (
    /^\d{13}$/.test(code) &&
    digitsOf(code).reduce((sum, digit, at) => sum + digit * (at % 2 === 0 ? 1 : 3), 0) % 10 === 0
  );
};

/** Checks for a known issuer prefix and a valid Luhn checksum. */
const isCreditCard: Check = (text) => {
  const code = text.replaceAll(/\D/g, "");
  const issuer =
    /^(?:4\d{12}(?:\d{3})?|5[1-5]\d{14}|6(?:011|5\d\d)\d{12}|3[47]\d{13}|3(?:0[0-5]|[68]\d)\d{11}|(?:2131|1800|35\d{3})\d{11})$/;
  if (!issuer.test(code)) return false;
  const doubled = digitsOf(code)
    .toReversed()
    .map((digit, at) => (at % 2 === 1 ? digit * 2 : digit));
  return doubled.reduce((sum, digit) => sum + (digit > 9 ? digit - 9 : digit), 0) % 10 === 0;
};

const isRgbColor: Check = (text) => {
  const parts = /^rgb\(\s*(\d{1,3})\s*,\s*(\d{1,3})\s*,\s*(\d{1,3})\s*\)$/.exec(text);
  return parts !== null && parts.slice(1).every((part) => String(Number(part)) === part && Number(part) <= 255);
};

/** Durations in Go (`1h30m`) or Scala (`3 days`) syntax. Runs in linear time, since the input is untrusted. */
const DURATION = "\\d\\s*(?i:(?:ns|us|µs|ms|s|m|h|hr|d|w|wk)(?:[^a-zµ]|$)|nano|micro|milli|sec|min|hour|day|week)";
const isDuration: Check = (text) => {
  // Compile on first use: the first pattern takes 30 ms, which every program would spend at its start.
  const pattern = compilePattern(DURATION);
  return /^[+-]?0$/.test(text) || (typeof pattern !== "string" && pattern.test(text));
};

const isDate: Check = (text) => /^\d{4}-\d\d-\d\d$/.test(text) && parseTime(`${text}T00:00:00Z`) !== undefined;

const isDateTime: Check = (text) =>
  isDate(text.slice(0, 10)) && /^t(?:[01]\d|2[0-3])(?::[0-5]\d){2}(?:\.\d+)?(?:z|[+-]\d\d:\d\d)$/i.test(text.slice(10));

const isUuid = (version: string, variant: string): Check => {
  const pattern = new RegExp(
    `^[\\da-f]{8}-?[\\da-f]{4}-?${version}[\\da-f]{3}-?${variant}[\\da-f]{3}-?[\\da-f]{12}$`,
    "i",
  );
  return (text) => pattern.test(text);
};

/** Accepts hardware (MAC) addresses of 6, 8 or 20 bytes. */
const isMac: Check = (text) => {
  const groups = text.split(text.includes(".") ? "." : text.includes("-") ? "-" : ":");
  const digits = text.includes(".") ? 4 : 2;
  const bytes = (groups.length * digits) / 2;
  return [6, 8, 20].includes(bytes) && groups.every((group) => group.length === digits && /^[\da-f]+$/i.test(group));
};

const isName = (text: string, limit: number): boolean =>
  text.length <= limit && text.split(".").every((part) => /^[a-z\d](?:[a-z\d-]*[a-z\d])?$/.test(part));

/** Validators for the string formats that Kubernetes supports, keyed by format name with hyphens removed. */
const FORMATS: ReadonlyMap<string, Check> = new Map(
  Object.entries({
    bsonobjectid: (text) => /^[\da-f]{24}$/i.test(text),
    uri: (text) => parseUrl(text) !== undefined,
    email: isEmail,
    hostname: isHostname,
    ipv4: isIpv4,
    ipv6: isIpv6,
    cidr: isCidr,
    mac: isMac,
    uuid: isUuid("[\\da-f]", "[\\da-f]"),
    uuid3: isUuid("3", "[\\da-f]"),
    uuid4: isUuid("4", "[89ab]"),
    uuid5: isUuid("5", "[89ab]"),
    isbn: (text) => isIsbn10(text) || isIsbn13(text),
    isbn10: isIsbn10,
    isbn13: isIsbn13,
    creditcard: isCreditCard,
    ssn: (text) => /^\d{3}[- ]\d{2}[- ]\d{4}$/.test(text),
    hexcolor: (text) => /^#?(?:[\da-f]{3}|[\da-f]{6})$/i.test(text),
    rgbcolor: isRgbColor,
    byte: (text) => text.length > 0 && text.length % 4 === 0 && /^[A-Za-z\d+/]+={0,2}$/.test(text),
    date: isDate,
    duration: isDuration,
    datetime: isDateTime,
    k8sshortname: (text) => text.length <= 63 && !text.includes(".") && isName(text, 63),
    k8slongname: (text) => isName(text, 253),
  } satisfies Record<string, Check>),
);

/** Returns whether a string matches a format. Unknown formats match every string. */
export function hasFormat(format: string, text: string): boolean {
  return FORMATS.get(format.replaceAll("-", ""))?.(text) ?? true;
}
