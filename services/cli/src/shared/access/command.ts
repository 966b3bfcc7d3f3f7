/** This run of `tri`. The history groups the writes that carry its id. */
export const currentCommand = { id: "", name: "" };

export function beginCommand(name: string): void {
  Object.assign(currentCommand, { id: crypto.randomUUID(), name });
}
