/** A name without the ASCII characters that delimit the parts of a URL. It is short, as Punycode takes quadratic time. */
const PLAIN_NAME = /^(?:[\w.-]|\P{ASCII}){1,254}$/u;

/**
 * Returns a host name or a wildcard as the ingress proxy matches it: in lower case, without a trailing dot, and with
 * Punycode for other characters than ASCII, as a browser sends it. The result needs validation, like the argument.
 */
export function canonicalHost(text: string): string {
  const wildcard = text.startsWith("*.") ? "*." : "";
  const name = text.slice(wildcard.length);
  const isInternational = /\P{ASCII}/u.test(name) && PLAIN_NAME.test(name);
  const converted = isInternational ? URL.parse(`http://${name}`)?.hostname : undefined;
  return wildcard + (converted ?? name.toLowerCase()).replace(/(?<=[^.])\.$/, "");
}
