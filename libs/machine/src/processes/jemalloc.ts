/**
 * The allocator of the processes that grow with releases. glibc returns only the top of a heap to the kernel, so they
 * would keep the memory of their busiest minute. See DESIGN.md.
 */
import { tryProgramSync } from "@trireme/system";

/**
 * Makes a process return each free page at once. `background_thread` would do that more cheaply, but `setpriv` aborts
 * if it has a second thread. A huge page would bring returned pages back.
 */
export const JEMALLOC_ENVIRONMENT = {
  LD_PRELOAD: "libjemalloc.so.2",
  MALLOC_CONF: "narenas:1,dirty_decay_ms:0,thp:never",
} as const;

/** The probe returns in milliseconds; the margin is for a loaded machine. */
const PROBE_TIMEOUT_MS = 30_000;

/**
 * Whether Node runs with jemalloc. The loader only warns of a missing library, and a jemalloc that was built for a
 * smaller page size than the kernel's ends the process.
 */
export function canPreloadJemalloc(node: string): boolean {
  const options = { env: { ...process.env, ...JEMALLOC_ENVIRONMENT }, timeout: PROBE_TIMEOUT_MS };
  const { code, stderr } = tryProgramSync([node, "--version"], options);
  return code === 0 && stderr === "";
}
