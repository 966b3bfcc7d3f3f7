import { ownValue } from "@trireme/base";
import { DATABASES, MAX_STANDBYS, MIN_STANDBYS, isDatabaseImage, isImageName, repositoryOf } from "@trireme/contracts";
import type { Build, ServiceImage } from "../conversion.ts";
import { baseName, resolvePath } from "../files.ts";
import { type Value, definitionOf } from "../value.ts";
import type { Context, Service } from "./context.ts";
import { variablesOf } from "./environment.ts";

/** The default TCP ports of common servers, by the last component of the image name. */
const SERVERS: typeof DATABASES = {
  ...DATABASES,
  mailhog: [1025, 8025],
  mailpit: [1025, 8025],
  memcached: [11_211],
  nats: [4222, 8222],
};

const programOf = (source: Value): string => baseName(repositoryOf(source.get("image")?.text ?? ""));

export const isDatabase = (source: Value): boolean =>
  isDatabaseImage(source.get("image")?.text) || standbysOf(source) > 0;

/** Whether a service may lose its data at any time, although its image is that of a database or has a `VOLUME`. */
export const isCache = (source: Value): boolean => source.isTrue("x-trireme.cache");

/** Returns the number of a service's standbys, which is 0 without the key. */
export function standbysOf(source: Value): number {
  const given = source.given("x-trireme.standbys");
  const count = given?.integer(0, MAX_STANDBYS) ?? 0;
  if (count === 0 || count >= MIN_STANDBYS) return count;
  return given!.fail("the loss of the only standby would stop all commits", `use ${MIN_STANDBYS} to ${MAX_STANDBYS}`);
}

/** Returns the ports of a common server, unless the service may run another program or use another port. */
export function wellKnownPorts(source: Value): readonly number[] {
  const isChanged =
    source.get("command") ??
    source.get("entrypoint") ??
    source.entries("environment").find(([name]) => name.includes("PORT"));
  return isChanged ? [] : (ownValue(SERVERS, programOf(source)) ?? []);
}

const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: "amd64", aarch64: "arm64" };

export const architectureOf = (name: string): string => ownValue(ARCHITECTURES, name) ?? name;

export function imageOf({ project }: Context, { key, name, source }: Service): ServiceImage {
  const image = source.given("image");
  if (!image && !source.get("build"))
    source.fail("neither an image nor a build is given", 'add the key "image" or "build"');
  if (image && !isImageName(image.text)) image.invalid("a name such as nginx:1.27, and set the variables in it");
  const policy = isPeriodic(source)
    ? "always"
    : source.given("pull_policy")?.oneOf("always", "never", "missing", "if_not_present", "build");
  const [system, architecture] = source.given("platform")?.text.split("/") ?? [];
  return {
    key,
    service: name,
    image: image?.text ?? `${project.name}-${name}:latest`,
    pull: policy === "always" || policy === "never" ? policy : "missing",
    architecture: system === "linux" && architecture ? architectureOf(architecture) : undefined,
    place: image?.origin.keyPlace ?? source.origin.keyPlace,
  };
}

const isPeriodic = (source: Value): boolean =>
  /^(?:daily|weekly|refresh|every_.+)$/.test(source.given("pull_policy")?.text ?? "");

export function convertImage(context: Context, service: Service): void {
  const { container, image: pinned, note, pod, source } = service;
  const { architecture, image, pull } = imageOf(context, service);
  container.image = pinned?.reference ?? image;
  // Kubernetes would pull the tag `latest` at every start. Compose does not. A pinned image is pulled by the apply.
  container.imagePullPolicy = pull === "never" ? "Never" : pull === "always" && !pinned ? "Always" : "IfNotPresent";
  if (isPeriodic(source))
    note("pull_policy", "adapted", `the image is pulled ${pinned ? "at every apply" : "whenever a container starts"}`);

  const system = source.given("platform")?.text.split("/")[0] ?? "linux";
  if (system !== "linux") note("platform", "ignored", "only linux/ARCHITECTURE selects nodes");
  else if (architecture) pod.spec.nodeSelector = { "kubernetes.io/arch": architecture };
}

/** Returns the folder or the URL from which the service's image is built. */
export function buildContext(source: Value): string | undefined {
  const context = source.given("build.context") ?? source.get("build")?.with(".");
  return context && locationOf(context);
}

/** Returns a URL or an absolute path. Builders take a URL for a path if that exists, so one with `..` is a path. */
export function locationOf(value: Value): string {
  const isRemote = /^(?:[a-z][\w-]*:\/\/|(?:service|target):|git@)/i.test(value.text);
  return isRemote && !value.text.split("/").includes("..") ? value.text : value.path();
}

export function buildOf(
  { isPortable, isSent, project }: Context,
  { name, note, source }: Service,
  image: string,
): Build[] {
  const build = source.get("build");
  const context = buildContext(source);
  if (build === undefined || context === undefined) return [];
  if (isSent) {
    note("build", "adapted", `nothing is built; the image ${image} is used`);
    return [];
  }
  if (isPortable) note("build", "adapted", `the cluster needs the image ${image}: build and push it first`);
  const flag = (option: string, value?: Value): string[] => (value ? [`--${option}=${value.text}`] : []);
  // The builder follows links in the paths that it is given, though not in the content of a context.
  const checked = (path: string): string => {
    const refusal = path.startsWith("/") && project.files.stat(path)?.refusal;
    if (refusal) throw refusal;
    return path;
  };
  const flags = [
    ...["target", "network", "shm_size"].flatMap((key) => flag(key.replace("_", "-"), build.given(key))),
    ...flag("platform", source.given("platform")),
    ...["no_cache", "pull"].flatMap((key) => (build.isTrue(key) ? `--${key.replace("_", "-")}` : [])),
    ...variablesOf(build, "args").map(([key, text]) => `--build-arg=${key}=${text}`),
    ...build.entries("labels").map(([key, { text }]) => `--label=${key}=${text}`),
    ...build.entries("additional_contexts").map(([key, value]) => {
      if (key.includes("=")) value.fail('the name contains "="', "rename it", "key");
      return `--build-context=${key}=${checked(locationOf(value))}`;
    }),
    ...build.entries("ssh").map(([key, value]) => `--ssh=${key}${value.text && `=${checked(value.path())}`}`),
    ...build.list("extra_hosts").map(({ text }) => `--add-host=${text.replace("=", ":")}`),
    ...build.list("secrets").map((item) => {
      const secret = definitionOf(project.root, "secrets", item.require("source"));
      const variable = secret.given("environment");
      const from = variable ? `env=${variable.text}` : `src=${checked(secret.require("file").path())}`;
      const fields = [`id=${(item.given("target") ?? item.require("source")).text}`, from];
      // A comma would start another field, such as a second `src`.
      if (fields.some((field) => /[,"\n]/.test(field)))
        item.fail("the name or path contains a comma or quote", "rename it");
      return `--secret=${fields.join(",")}`;
    }),
  ];
  const file = build.given("dockerfile")?.text;
  const dockerfile = file !== undefined && context.startsWith("/") ? resolvePath(context, file) : file;
  const defaults = ["Dockerfile", "Containerfile"].map((one) => `${context}/${one}`);
  for (const path of [context, ...(dockerfile === undefined ? defaults : [dockerfile])]) checked(path);
  if (file?.endsWith(".in")) {
    build
      .require("dockerfile")
      .fail("podman and buildah would run this file through cpp, which can read any file", "rename it");
  }
  const dockerfileInline = build.given("dockerfile_inline")?.text;
  return [{ service: name, image, context, dockerfile, dockerfileInline, flags, place: build.origin.keyPlace }];
}
