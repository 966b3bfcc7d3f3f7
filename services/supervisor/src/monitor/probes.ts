import type { Clock } from "@trireme/base";
import { PROBE_MS } from "@trireme/contracts";

/** Returns `probe`, limited to one call for each address at a time. Several processes suspect a machine at once. */
export function sharedProbes<T>(clock: Clock, probe: (address: string) => Promise<T>): (address: string) => Promise<T> {
  const recent = new Map<string, Promise<T>>();
  return (address) => {
    if (!recent.has(address)) {
      recent.set(address, probe(address));
      clock.after(PROBE_MS, () => recent.delete(address));
    }
    return recent.get(address)!;
  };
}
