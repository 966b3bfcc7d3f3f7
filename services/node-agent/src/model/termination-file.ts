/** Default for `terminationMessagePath`. */
export const TERMINATION_PATH = "/dev/termination-log";

/** Returns the path of a container's termination message file, relative to the pod's `files` directory. */
export function terminationFile(container: string, attempt: number): string {
  return `termination/${container}-${attempt}`;
}
