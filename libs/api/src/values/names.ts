/**
 * Name validators, equivalent to apimachinery's `util/validation`. Each returns the same error messages as Kubernetes,
 * or an empty list if the name is valid.
 */

const LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const SUBDOMAIN = `${LABEL}(\\.${LABEL})*`;
const LABEL_1035 = "[a-z]([-a-z0-9]*[a-z0-9])?";
const NAME_PART = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]";
const CONFIG_KEY = "[-._a-zA-Z0-9]+";

const LABEL_LENGTH = 63;
const SUBDOMAIN_LENGTH = 253;
const PORT_NAME_LENGTH = 15;

const whole = (pattern: string): RegExp => new RegExp(`^(?:${pattern})$`);
const IS_NAME_PART = whole(NAME_PART);
const IS_CONFIG_KEY = whole(CONFIG_KEY);
const regexNote = (examples: string, pattern: string): string =>
  `(e.g. ${examples}, regex used for validation is '${pattern}')`;
const tooLong = (limit: number): string => `must be no more than ${limit} characters`;

/** Returns the validator of names that have at most `limit` characters and match `pattern`, which `rule` describes. */
function format(limit: number, pattern: string, rule: string): (value: string) => string[] {
  const regex = whole(pattern);
  return (value) => {
    const problems = value.length > limit ? [tooLong(limit)] : [];
    return regex.test(value) ? problems : [...problems, rule];
  };
}

/** Validates an RFC 1123 label, as used for container, volume and namespace names. */
export const dnsLabelProblems = format(
  LABEL_LENGTH,
  LABEL,
  "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end " +
    `with an alphanumeric character ${regexNote("'my-name',  or '123-abc'", LABEL)}`,
);

/** Validates an RFC 1123 subdomain, as used for most object names. */
export const dnsSubdomainProblems = format(
  SUBDOMAIN_LENGTH,
  SUBDOMAIN,
  "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start " +
    `and end with an alphanumeric character ${regexNote("'example.com'", SUBDOMAIN)}`,
);

/** Validates a wildcard subdomain such as `*.example.com`, as used for Ingress hosts. */
export const wildcardSubdomainProblems = format(
  SUBDOMAIN_LENGTH,
  `\\*\\.${SUBDOMAIN}`,
  "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of " +
    "lower case alphanumeric characters, '-' or '.' and end with an alphanumeric character " +
    regexNote("'*.example.com'", `\\*\\.${SUBDOMAIN}`),
);

/** Validates an RFC 1035 label, which must start with a letter, as used for Service names. */
export const dns1035LabelProblems = format(
  LABEL_LENGTH,
  LABEL_1035,
  "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic " +
    `character, and end with an alphanumeric character ${regexNote("'my-name',  or 'abc-123'", LABEL_1035)}`,
);

/** Validates a qualified name, `[prefix/]name`: a label or annotation key, resource name or condition type. */
export function qualifiedNameProblems(value: string): string[] {
  const slash = value.indexOf("/");
  const name = value.slice(slash + 1);
  const problems: string[] = [];
  if (slash === 0) problems.push("prefix part must be non-empty");
  else if (slash > 0) problems.push(...dnsSubdomainProblems(value.slice(0, slash)).map((p) => `prefix part ${p}`));
  if (name === "") problems.push("name part must be non-empty");
  else if (name.length > LABEL_LENGTH) problems.push(`name part ${tooLong(LABEL_LENGTH)}`);
  if (!IS_NAME_PART.test(name)) {
    problems.push(
      "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an " +
        `alphanumeric character ${regexNote("'MyName',  or 'my.name',  or '123-abc'", NAME_PART)}`,
    );
  }
  return problems;
}

export const labelValueProblems = format(
  LABEL_LENGTH,
  `(${NAME_PART})?`,
  "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start " +
    "and end with an alphanumeric character " +
    regexNote("'MyValue',  or 'my_value',  or '12345'", `(${NAME_PART})?`),
);

/** Validates a port name, which must be an IANA service name. */
export function portNameProblems(value: string): string[] {
  const problems: string[] = [];
  if (value.length > PORT_NAME_LENGTH) problems.push(tooLong(PORT_NAME_LENGTH));
  if (!/^[-a-z0-9]+$/.test(value)) {
    problems.push("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)");
  }
  if (!/[a-z]/.test(value)) problems.push("must contain at least one letter (a-z)");
  if (value.includes("--")) problems.push("must not contain consecutive hyphens");
  if (/^-|-$/.test(value)) problems.push("must not begin or end with a hyphen");
  return problems;
}

export function portNumberProblems(value: number): string[] {
  return value >= 1 && value <= 65_535 ? [] : ["must be between 1 and 65535, inclusive"];
}

/** Validates a ConfigMap or Secret key, which must be usable as a file name. */
export function configKeyProblems(value: string): string[] {
  const problems: string[] = [];
  if (value.length > SUBDOMAIN_LENGTH) problems.push(tooLong(SUBDOMAIN_LENGTH));
  if (!IS_CONFIG_KEY.test(value)) {
    problems.push(
      "a valid config key must consist of alphanumeric characters, '-', '_' or '.' " +
        regexNote("'key.name',  or 'KEY_NAME',  or 'key-name'", CONFIG_KEY),
    );
  }
  if (value === "." || value === "..") problems.push(`must not be '${value}'`);
  else if (value.startsWith("..")) problems.push("must not start with '..'");
  return problems;
}

/** Validates an environment variable name: any printable ASCII except `=`. */
export function envNameProblems(value: string): string[] {
  if (value === "") return ["environment variable name must not be empty"];
  return /^[ -<>-~]+$/.test(value)
    ? []
    : ["a valid environment variable name must consist only of printable ASCII characters other than '='"];
}

/** Validates that a name can be used as a URL path segment. */
export function pathSegmentProblems(value: string): string[] {
  if (value === "." || value === "..") return [`may not be '${value}'`];
  return ["/", "%"].filter((part) => value.includes(part)).map((part) => `may not contain '${part}'`);
}
