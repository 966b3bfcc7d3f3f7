const NAME =
  /^(?:[A-Za-z0-9.-]+(?::\d+)?\/)?[a-z0-9]+(?:[._/-]+[a-z0-9]+)*(?::[\w][\w.-]{0,127})?(?:@sha256:[0-9a-f]{64})?$/;

/** Registry used for image names that do not specify a host. */
const DEFAULT_REGISTRY = "docker.io";

export function isImageName(image: string): boolean {
  return image.length <= 512 && NAME.test(image);
}

/** Returns the full name without tag and digest: `docker.io/library/nginx` for `nginx:1`. */
export function repositoryOf(image: string): string {
  const name = image.replace(/@.*/s, "").replace(/:[^:/]*$/, "");
  const slash = name.indexOf("/");
  const first = name.slice(0, Math.max(0, slash));
  const hasHost = /[.:A-Z]/.test(first) || first === "localhost";
  const host = hasHost ? registryHost(first) : DEFAULT_REGISTRY;
  const path = hasHost ? name.slice(slash + 1) : name;
  return host === DEFAULT_REGISTRY && !path.includes("/") ? `${host}/library/${path}` : `${host}/${path}`;
}

/** Returns the normalized image reference that the runtime lists. A digest takes precedence over a tag. */
export function referenceOf(image: string): string {
  const digest = /@.*/s.exec(image)?.[0];
  return repositoryOf(image) + (digest ?? /:[^:/]*$/.exec(image)?.[0] ?? ":latest");
}

/** Returns the host and port of the image's registry. */
export function registryOf(image: string): string {
  const repository = repositoryOf(image);
  return repository.slice(0, repository.indexOf("/"));
}

/** Normalizes `index.docker.io`, which Docker's configuration files use, to `docker.io`. */
export function registryHost(host: string): string {
  return host === "index.docker.io" ? DEFAULT_REGISTRY : host;
}
