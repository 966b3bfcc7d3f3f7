import { cliError } from "../errors/problem.ts";

export function requireRootFor(subject: string): void {
  const uid = process.getuid?.();
  if (uid === 0) return;
  throw cliError("needs-root", `${subject} needs root (network namespaces, cgroups, containers)`, {
    place: `user ${uid}`,
    fix: "use sudo to run this command",
  });
}
