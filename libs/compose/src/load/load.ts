import { ComposeError, type Place } from "../error.ts";
import { type Files, baseName, isWithin, parentOf, resolvePath } from "../files.ts";
import { dnsLabel } from "../names.ts";
import { type Scope, type Value, type Variables, definitionOf } from "../value.ts";
import { parseEnvFile } from "./env-file.ts";
import { interpolate } from "./interpolate.ts";
import { type SyntaxCache, parseFile } from "./parse.ts";
import { PROJECT, SECTIONS, SERVICE } from "./schema.ts";
import { compact, merge, normalize } from "./shape.ts";
import { MissingVariable, type StoredSecret, checkSecretUses, withMarkers } from "./stored-secrets.ts";

export interface LoadOptions {
  /** Absolute paths of the files to merge. Their relative paths are resolved against the folder of the first file. */
  readonly paths: readonly [string, ...string[]];
  /** Whether `paths` are the default files of their folder. COMPOSE_FILE in an env file then replaces them. */
  readonly areDefaults?: boolean;
  readonly files: Files;
  readonly environment: Variables;
  readonly name?: string | undefined;
  readonly profiles?: readonly string[] | undefined;
  /** The services that the command names. Their profiles are active too. */
  readonly services?: readonly string[] | undefined;
  /** Absolute paths of the files that replace `.env`. */
  readonly envFiles?: readonly string[] | undefined;
  /**
   * The Secrets in the project's namespace. They take precedence over `.env`, but not over `environment`. With
   * "unknown", required variables that are not set are assumed to be among them.
   */
  readonly secrets?: readonly StoredSecret[] | "unknown" | undefined;
  /** Lets several loads of a project parse its file once. */
  readonly cache?: SyntaxCache;
}

export interface Project {
  /** A valid name for a Namespace. */
  readonly name: string;
  /** The name under docker compose, which may contain `_`. */
  readonly composeName: string;
  /** Whether nothing but its folder names the project. */
  readonly isNamedByFolder: boolean;
  readonly directory: string;
  /** The merged files in the long syntax. */
  readonly root: Value;
  /** The services of the active profiles, with the content of `env_file` and `label_file` merged in. */
  readonly services: ReadonlyMap<string, Value>;
  readonly files: Files;
  /** The files that were loaded without the caller naming them. */
  readonly reads: readonly string[];
  readonly warnings: readonly string[];
  /** Undefined if no cluster was consulted. */
  readonly secrets?: readonly StoredSecret[] | undefined;
}

/** Bounds `include` and `extends`, which can multiply the work at each level. */
const MAX_READS = 2000;
/** Bounds the text of all values, which aliases and variables can multiply. A release holds no more than this. */
const MAX_CHARACTERS = 16 * 1024 * 1024;

/** Loads a project as docker compose does. Throws a ComposeError. */
export function loadProject(options: LoadOptions): Project {
  const { secrets, environment } = options;
  if (secrets === "unknown") return loadAssumingSecrets(options);
  const names = secrets?.flatMap(({ data = {} }) => Object.keys(data)) ?? [];
  const project = loadFiles({ ...options, environment: withMarkers(environment, names) });
  checkSecretUses(project.root, project.services);
  const hidden = names
    .filter((name) => environment.has(name))
    .map((name) => `the variable ${name} is set in the environment, so the secret of this name is not used for it`);
  return { ...project, secrets, warnings: [...project.warnings, ...hidden] };
}

function loadAssumingSecrets(options: LoadOptions): Project {
  const assumed: string[] = [];
  let first: unknown;
  for (;;) {
    try {
      const project = loadProject({
        ...options,
        secrets: undefined,
        environment: withMarkers(options.environment, assumed),
      });
      const unset = project.root
        .entries("secrets")
        .flatMap(([, definition]) => definition.given("environment") ?? [])
        .find(({ text, origin }) => !origin.scope.variables.has(text) && !assumed.includes(text));
      if (unset === undefined) return project;
      assumed.push(unset.text);
    } catch (thrown) {
      // If the variable cannot be a secret, the error is that it is not set.
      first ??= thrown;
      if (!(thrown instanceof MissingVariable) || assumed.includes(thrown.variable)) throw first;
      assumed.push(thrown.variable);
    }
  }
}

function loadFiles(options: LoadOptions): Project {
  const { files } = options;
  const { loader, paths, directory, variables, name, isNamedByFolder } = identify(options);
  const root = loader.project(paths, { directory, variables: variables.set("COMPOSE_PROJECT_NAME", name) }, []);
  const named = root.entries("services").filter(([key]) => options.services?.includes(key));
  const profiles = [
    ...(options.profiles ?? variables.get("COMPOSE_PROFILES")?.split(/\s*,\s*/) ?? []),
    ...named.flatMap(([, service]) => service.list("profiles").map(({ text }) => text)),
  ];
  const active = root.entries("services").filter(([, service]) => {
    const own = service.list("profiles");
    return own.length === 0 || profiles.includes("*") || own.some(({ text }) => profiles.includes(text));
  });
  if (active.length === 0) root.fail("no service selected", 'define one under "services", or pass --profile');
  const services = new Map(active.map(([key, service]) => [key, loader.withEnvFiles(service)]));
  const warnings = [...loader.unset].map(
    ([variable, { file, line }]) =>
      `${baseName(file)}:${line}: the variable ${variable} is not set; using an empty string`,
  );
  const reads = [...loader.paths].filter((path) => !options.paths.includes(path) && !options.envFiles?.includes(path));
  return {
    name: dnsLabel(name),
    composeName: name,
    isNamedByFolder,
    directory,
    root,
    services,
    files,
    reads,
    warnings,
  };
}

/** Returns the name of a project, even if the variables that its services require are not set. */
export function projectNameOf(options: LoadOptions): string {
  return dnsLabel(identify(options).name);
}

function identify(options: LoadOptions) {
  const loader = new Loader(options.files, options.cache);
  const folder = parentOf(options.paths[0]);
  const outer = loader.variables(folder, options.environment, options.envFiles);
  const selected = options.areDefaults ? outer.get("COMPOSE_FILE") : undefined;
  const paths = selected ? selected.split(":").map((file) => resolvePath(folder, file)) : options.paths;
  const directory = parentOf(paths[0]!);
  const real = (path: string): string => options.files.realPath?.(path) ?? path;
  // Only paths outside of the project's folder are announced, so the project must not choose that folder.
  if (!isWithin(real(directory), real(folder))) {
    const message = `COMPOSE_FILE in an env file starts with ${paths[0]}, which is outside of ${folder}`;
    throw new ComposeError("file", undefined, message, "if you trust that file, export COMPOSE_FILE in your shell");
  }
  // As in compose, the `.env` beside a selected file in another folder has the lowest precedence.
  const variables = directory === folder ? outer : loader.variables(directory, outer, options.envFiles);
  const given =
    options.name || variables.get("COMPOSE_PROJECT_NAME") || loader.declaredName(paths, { directory, variables });
  const name =
    given ||
    baseName(directory)
      .toLowerCase()
      .replaceAll(/[^a-z0-9_-]/g, "");
  if (!/[a-z0-9]/i.test(name)) {
    throw new ComposeError("value", undefined, `invalid project name "${name}"`, "set one with --project-name");
  }
  return { loader, paths, directory, variables, name, isNamedByFolder: !given };
}

/** Reads a file that an option or a value names. */
export function readFile(files: Files, source: string | Value): Uint8Array {
  const path = pathOf(source);
  const type = files.stat(path)?.type;
  if (type !== undefined && type !== "folder") return files.read(path);
  const place = typeof source === "string" ? undefined : source.origin.place;
  throw new ComposeError("file", place, `${path}: no such file`, "create the file, or correct the path");
}

type Source = string | Value;

const pathOf = (source: Source): string => (typeof source === "string" ? source : source.path());

class Loader {
  readonly unset = new Map<string, Place>();
  readonly paths = new Set<string>();
  private readonly files: Files;
  private readonly cache: SyntaxCache;
  private reads = 0;
  private characters = 0;

  constructor(files: Files, cache: SyntaxCache = new Map()) {
    this.files = files;
    this.cache = cache;
  }

  /** Returns the variables of the given env files (default: `.env`), overridden by those of `outer`. */
  variables(directory: string, outer: Variables, given: readonly Source[] = []): Map<string, string> {
    const fallback = [resolvePath(directory, ".env")].filter((path) => this.files.stat(path)?.type === "file");
    let found = new Map(outer);
    for (const source of given.length > 0 ? given : fallback) {
      found = new Map([...found, ...this.envFile(source, found), ...outer]);
    }
    return found;
  }

  /** Returns the key `name`, which is needed before the rest of the files can be interpolated. */
  declaredName(paths: readonly string[], scope: Scope): string | undefined {
    const documents = paths.flatMap((path) => parseFile(path, this.text(path), scope, (text) => text, this.cache));
    const name = documents.flatMap((document) => document.given("name") ?? []).at(-1);
    return name && this.interpolate(name.text, name.origin.place, scope);
  }

  /** Loads and merges files. `parents` are the files that include them. */
  project(sources: readonly Source[], scope: Scope, parents: readonly string[]): Value {
    let root: Value | undefined;
    for (const document of sources.flatMap((source) => this.documents(source, scope))) {
      const whole = this.withIncludes(document, [...parents, document.origin.place.file]);
      const own = new Map(document.entries("services"));
      const services = whole
        .entries("services")
        .map(([name, service]): [string, Value] => [name, own.has(name) ? this.extended(whole, service, []) : service]);
      root = compact(merge(root, withField(whole, "services", new Map(services)), PROJECT), PROJECT);
    }
    if (root !== undefined) return root;
    const place = { file: pathOf(sources[0] ?? ""), line: 1, column: 1 };
    throw new ComposeError("value", place, "empty compose file", 'define a service under "services"');
  }

  /** Merges `env_file` into `environment`, and `label_file` into `labels`. */
  withEnvFiles(service: Value): Value {
    let result = service;
    for (const [from, to] of [
      ["env_file", "environment"],
      ["label_file", "labels"],
    ] as const) {
      const found = new Map<string, Value>();
      for (const item of service.list(from)) {
        const path = item.type === "scalar" ? item : item.require("path");
        if (item.given("required")?.boolean() === false && this.files.stat(path.path()) === undefined) continue;
        const earlier = [...found].map(([name, { text }]) => [name, text] as const);
        const known = new Map([...earlier, ...item.origin.scope.variables]);
        const isRaw = item.given("format")?.oneOf("raw") !== undefined;
        for (const [name, text] of this.envFile(path, known, isRaw)) found.set(name, path.with(text));
      }
      if (found.size > 0) result = withField(result, to, new Map([...found, ...service.entries(to)]));
    }
    return result;
  }

  private withIncludes(document: Value, parents: readonly string[]): Value {
    let whole = document;
    for (const item of document.list("include")) {
      const paths = item.require("path").items;
      const first = paths[0] ?? item.fail("no path given", "name a compose file");
      paths
        .find((path) => parents.includes(path.path()))
        ?.fail("the file includes itself", "remove this item", "reference");
      const directory = item.given("project_directory")?.path() ?? parentOf(first.path());
      const variables = this.variables(directory, item.origin.scope.variables, item.list("env_file"));
      const included = this.project(paths, { directory, variables }, parents);
      const sections = [...included.fields].filter(([key]) => Object.hasOwn(SECTIONS, key));
      whole = merge(whole.with(new Map(sections)), whole, PROJECT);
    }
    return whole;
  }

  private extended(document: Value, service: Value, visited: readonly string[]): Value {
    const reference = service.get("extends")?.require("service");
    if (reference === undefined) return service;
    const id = `${service.origin.place.file} ${service.origin.path}`;
    if (visited.includes(id)) reference.fail("the service extends itself", "remove this key", "reference");
    const file = service.given("extends.file");
    const [other = document.with(null)] =
      file === undefined
        ? [document]
        : this.documents(file, { ...file.origin.scope, directory: parentOf(file.path()) });
    const base = this.extended(other, definitionOf(other, "services", reference), [...visited, id]);
    return service.with(merge(base, service, SERVICE).data);
  }

  private documents(source: Source, scope: Scope): Value[] {
    const substitute = (text: string, place: Place): string => this.interpolate(text, place, scope);
    return parseFile(pathOf(source), this.text(source), scope, substitute, this.cache).map((one) =>
      normalize(one, PROJECT),
    );
  }

  private interpolate(text: string, place: Place, { variables }: Scope): string {
    const value = interpolate(text, place, { lookup: (name) => variables.get(name), unset: this.unset });
    this.count(value, place);
    return value;
  }

  private count({ length }: string, place: Place | undefined): void {
    if ((this.characters += length) > MAX_CHARACTERS)
      throw new ComposeError("value", place, "the values expand to more than 16 MiB", "put large values into files");
  }

  private envFile(source: Source, known: Variables, isRaw = false): Variables {
    const context = { lookup: (name: string) => known.get(name), unset: this.unset };
    const found = parseEnvFile(pathOf(source), this.text(source), context, isRaw);
    for (const value of found.values()) this.count(value, typeof source === "string" ? undefined : source.origin.place);
    return found;
  }

  private text(source: Source): string {
    if (++this.reads > MAX_READS) {
      throw new ComposeError("value", undefined, `the project reads more than ${MAX_READS} files`, "split the project");
    }
    this.paths.add(pathOf(source));
    return new TextDecoder().decode(readFile(this.files, source));
  }
}

function withField(parent: Value, key: string, fields: ReadonlyMap<string, Value>): Value {
  return parent.with(new Map(parent.fields).set(key, (parent.fields.get(key) ?? parent).with(fields)));
}
