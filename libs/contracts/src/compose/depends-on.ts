/** Label with the name of the application that an object belongs to, such as a compose project. */
export const PART_OF_LABEL = "app.kubernetes.io/part-of";
/** Label with the name of one service of an application. */
export const NAME_LABEL = "app.kubernetes.io/name";

/** Name prefix of init containers that wait for the dependencies on other clusters. The gate replaces them. */
export const DEPENDS_ON_CONTAINER = "depends-on-";

/** Bounds the controller's work: on every change, it checks each dependency against all pods in the namespace. */
export const MAX_DEPENDENCIES = 256;

const CONDITIONS = ["started", "healthy", "completed"] as const;

export interface Dependency {
  readonly service: string;
  readonly condition: (typeof CONDITIONS)[number];
}

/** Returns the value of a {@link DEPENDS_ON} annotation. */
export function formatDependencies(dependencies: readonly Dependency[]): string {
  return dependencies.map(({ service, condition }) => `${service}=${condition}`).join(",");
}

/** Parses the value of a {@link DEPENDS_ON} annotation. Returns undefined if it is malformed or too long. */
export function parseDependencies(text: string): Dependency[] | undefined {
  const dependencies: Dependency[] = [];
  for (const part of text === "" ? [] : text.split(",")) {
    const [, service, given = "started"] = /^([\w.-]{1,63})(?:=(\w+))?$/.exec(part.trim()) ?? [];
    const condition = CONDITIONS.find((known) => known === given);
    if (service === undefined || condition === undefined || dependencies.length === MAX_DEPENDENCIES) return undefined;
    dependencies.push({ service, condition });
  }
  return dependencies;
}
