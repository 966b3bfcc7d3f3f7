/** The field manager of an undo. It takes no ownership, so the managedFields that it sends are stored unchanged. */
export const UNDO_MANAGER = "tri-undo";

/** One run of a client, or one action of the web interface. The client chooses both values. */
export interface ClientCommand {
  readonly id: string;
  /** Such as `tri apply`. Without arguments, which may be secret. */
  readonly name: string;
}

/** Returns the headers with which kubectl identifies its commands (KEP-859). */
export function commandHeaders({ id, name }: ClientCommand): Record<string, string> {
  return { "kubectl-session": id, "kubectl-command": name };
}

/** Returns the command of a request, unless its id is missing or malformed. The name is printable and short. */
export function commandIn(header: (name: string) => string | undefined): ClientCommand | undefined {
  const id = header("kubectl-session") ?? "";
  if (!/^[\w-]{1,64}$/.test(id)) return undefined;
  return { id, name: (header("kubectl-command") ?? "").slice(0, 64).replaceAll(/[^ -~]/g, "?") };
}
