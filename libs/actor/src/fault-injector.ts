/**
 * Fault injection for tests. `TRIREME_PLANT_THROW=<behaviour>:<substring of the actor's id>` makes each matching actor
 * throw once, at its first message.
 */
export class FaultInjector {
  private readonly behaviour: string;
  private readonly idPart: string;
  private readonly done = new Set<string>();

  constructor(setting: string | undefined) {
    const at = setting?.indexOf(":") ?? -1;
    this.behaviour = setting === undefined || at < 0 ? "" : setting.slice(0, at);
    this.idPart = setting === undefined || at < 0 ? "" : setting.slice(at + 1);
  }

  /** Throws once per matching actor. */
  check(behaviour: string, id: string): void {
    if (this.behaviour === "" || behaviour !== this.behaviour || !id.includes(this.idPart) || this.done.has(id)) return;
    this.done.add(id);
    throw new Error(`injected fault in ${behaviour} ${id}`);
  }
}

/** Process-wide fault injector, configured from the environment. Shared so that each actor throws only once. */
export const processFaults = new FaultInjector(process.env["TRIREME_PLANT_THROW"]);
