import type { Context, Service } from "./context.ts";

/** Returns the names under which other containers reach a service, in lower case, each with the key that defines it. */
export function hostNamesOf(
  { project }: Pick<Context, "project">,
  { key, source }: Pick<Service, "key" | "source">,
): Map<string, string> {
  const names = new Map([[key.toLowerCase(), "name"]]);
  const add = (name: string | undefined, from: string): void => {
    if (name && !names.has(name.toLowerCase())) names.set(name.toLowerCase(), from);
  };
  for (const from of ["container_name", "hostname"]) add(source.get(from)?.text, from);
  for (const [, network] of source.entries("networks")) {
    for (const { text } of network.list("aliases")) add(text, "networks.aliases");
  }
  for (const { text } of [...project.services.values()].flatMap((other) => other.list("links"))) {
    const [target, alias] = text.split(":");
    if (target === key) add(alias, "links");
  }
  return names;
}
