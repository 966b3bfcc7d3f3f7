import { pollUntil } from "@trireme/base";

const TIMEOUT_MS = 300_000;
const POLL_MS = 250;

export async function waitUntil(condition: string, isMet: () => Promise<boolean>): Promise<void> {
  await pollUntil(isMet, {
    intervalMs: POLL_MS,
    timeoutMs: TIMEOUT_MS,
    message: `timed out waiting until ${condition}`,
  });
}
