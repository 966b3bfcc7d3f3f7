/** `noSpace`: writes that add data are rejected. `corrupt`: replicas differ, and all reads and writes are rejected. */
export type AlarmType = "noSpace" | "corrupt";

export interface Alarm {
  readonly member: bigint;
  readonly type: AlarmType;
}

/**
 * The active alarms. Replicated: when one member runs out of space, writes stop at the same log entry on all members.
 */
export class Alarms {
  private readonly active = new Map<string, Alarm>();

  constructor(alarms: readonly Alarm[] = []) {
    for (const alarm of alarms) this.active.set(keyOf(alarm), alarm);
  }

  /** Returns all alarms in a deterministic order. */
  list(): Alarm[] {
    return [...this.active.values()].sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
  }

  /** Whether any member has raised an alarm of this type. */
  isOn(type: AlarmType): boolean {
    for (const alarm of this.active.values()) if (alarm.type === type) return true;
    return false;
  }

  has(alarm: Alarm): boolean {
    return this.active.has(keyOf(alarm));
  }

  /** Raises or clears an alarm. Returns false when nothing changed. */
  set(alarm: Alarm, on: boolean): boolean {
    const key = keyOf(alarm);
    if (this.active.has(key) === on) return false;
    if (on) this.active.set(key, alarm);
    else this.active.delete(key);
    return true;
  }
}

function keyOf({ member, type }: Alarm): string {
  return `${type} ${member.toString(16).padStart(16, "0")}`;
}
