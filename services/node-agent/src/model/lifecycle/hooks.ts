import type { Container, Pod } from "@trireme/api";
import type { ContainerFact, HookFact } from "../facts.ts";

/**
 * Returns the state of a running container's postStart hook: `done` if there is no hook, or undefined if it has not
 * started. After an agent restart, the hook counts as done if the container was reported as running. Otherwise it runs
 * again, since hook delivery is at-least-once.
 */
export function hookOf(
  pod: Pod,
  container: Container,
  running: ContainerFact,
  hooks: Readonly<Record<string, HookFact>>,
): HookFact | undefined {
  if (container.lifecycle?.postStart === undefined) return "done";
  const known = hooks[running.id];
  if (known !== undefined) return known;
  const reported = [...(pod.status?.containerStatuses ?? []), ...(pod.status?.initContainerStatuses ?? [])];
  const before = reported.find((status) => status.containerID === `containerd://${running.id}`);
  return before?.state?.running === undefined ? undefined : "done";
}
