import { TriremeError, sleep } from "@trireme/base";

const TIMEOUT_MS = 300_000;
const POLL_MS = 250;

export async function waitUntil(condition: string, isMet: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!(await isMet())) {
    if (performance.now() > deadline) throw new TriremeError("Timeout", `timed out waiting until ${condition}`);
    await sleep(POLL_MS);
  }
}
