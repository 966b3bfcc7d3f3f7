/**
 * Variables whose values are kept in the cluster (`tri secret set`). Such a variable expands to a marker, which the
 * conversion replaces with a reference to a Secret, so its value reaches no other object and no message.
 */
import { ComposeError } from "../error.ts";
import type { Value, Variables } from "../value.ts";

/** A Secret in the project's namespace. */
export interface StoredSecret {
  readonly name: string;
  /** The values in base64. Undefined unless `tri secret set` wrote it. */
  readonly data?: Readonly<Record<string, string>> | undefined;
}

/** The name of a variable between two characters of Unicode's private use area. */
export const MARKER = /\uE000(\w+)\uE001/g;

export const markerOf = (name: string): string => `\uE000${name}\uE001`;

export const markedNames = (text: string): string[] => [...text.matchAll(MARKER)].map(([, name = ""]) => name);

/** A required variable that is not set. */
export class MissingVariable extends ComposeError {
  variable = "";
}

/** Returns the environment with a marker for each name that it lacks. Variables that steer compose get none. */
export function withMarkers(environment: Variables, names: readonly string[]): Variables {
  const usable = names.filter((name) => /^[A-Za-z_]\w*$/.test(name) && !/^(?:COMPOSE_|HOME$)/.test(name));
  return new Map([...usable.map((name) => [name, markerOf(name)] as const), ...environment]);
}

/** The keys whose values reach a container without being stored in a plain object. */
const SUPPORTED =
  /^(?:environment|command|entrypoint|healthcheck\.test|(?:post_start|pre_stop)\.\d+\.(?:command|environment))(?:\.|$)|^x-(?!trireme)/;

/** Throws if a secret is used in a key whose value would have to be known before the container starts. */
export function checkSecretUses(root: Value, services: ReadonlyMap<string, Value>): void {
  const visit = (value: Value, path: string): void => {
    if (SUPPORTED.test(path)) return;
    // A build argument without a value inherits the variable of its name.
    const inherited = value.type === "null" ? /^build\.args\.(.+)$/.exec(path)?.[1] : undefined;
    const [name] = markedNames(inherited ? (value.origin.scope.variables.get(inherited) ?? "") : value.text);
    if (name !== undefined && /^x-trireme\.(?:certificate|password)$/.test(path))
      value.fail("this key takes the name of a secret, not its value", `write ${name} without \${}`, "variable");
    if (name !== undefined) {
      value.fail(
        `${name} is a secret in the cluster, which only environment, command, entrypoint and healthcheck can use`,
        `set ${name} in the environment of this command, or run \`tri secret remove ${name}\``,
        "variable",
      );
    }
    for (const [key, child] of [...value.fields, ...value.items.entries()])
      visit(child, path ? `${path}.${key}` : `${key}`);
  };
  for (const service of services.values()) visit(service, "");
  for (const section of ["volumes", "networks", "configs", "secrets"]) {
    for (const [key, definition] of root.entries(section)) visit(definition, `${section}.${key}`);
  }
}
