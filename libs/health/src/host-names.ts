import type { Pod } from "@trireme/api";

/** The variables that may name the host of a site, the most likely first. */
const VARIABLES = [
  /ALLOWED|TRUSTED|DOMAIN|VIRTUAL_HOST/i,
  /(?:APP|BASE|PUBLIC|ROOT|SITE)_?UR[IL]|^URL$/i,
  /HOST|SERVER|ORIGIN/i,
];
const HOST_NAME = /^(?:[a-z\d][a-z\d-]{0,62}\.){1,8}[a-z]{2,63}$/;
const MAX_NAMES = 3;
const MAX_VALUE_LENGTH = 1000;

/** Returns the host names that a pod's variables suggest for its site, as Django's `ALLOWED_HOSTS` does. */
export function likelyHostNames({ spec }: Pod): string[] {
  const variables = spec.containers.flatMap(({ env = [] }) => env);
  const words = VARIABLES.flatMap((pattern) => variables.filter(({ name }) => pattern.test(name)))
    .flatMap(({ value = "" }) =>
      value
        .slice(0, MAX_VALUE_LENGTH)
        .toLowerCase()
        .split(/[^\w.-]+/),
    )
    // A leading dot admits the domain and its subdomains.
    .map((word) => word.replace(/^\./, ""));
  return [...new Set(words.filter((word) => HOST_NAME.test(word)))].slice(0, MAX_NAMES);
}
