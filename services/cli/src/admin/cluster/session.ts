/** What all subcommands share: connections, inspection of machines, and the collection of problems. */
import { lookup } from "node:dns/promises";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import { FACTS_SCRIPT, type Facts, parseFacts } from "./facts.ts";
import type { Connect } from "./ssh.ts";

/** Maximum number of machines that are worked on at once. A jump host's sshd rejects more than ten pending logins. */
const MAX_PARALLEL = 8;

export interface Session {
  readonly connect: Connect;
  readonly progress: Progress;
  readonly kubeconfigFiles: readonly string[];
}

/** Runs `work` for all items in parallel, even if some fail. Returns the results and the problems in order. */
export async function forEach<T, R>(
  items: readonly T[],
  work: (item: T) => Promise<R>,
): Promise<{ results: R[]; problems: Problem[] }> {
  const results: R[][] = [];
  const problems: Problem[][] = [];
  const queue = items.entries();
  const worker = async (): Promise<void> => {
    for (const [at, item] of queue) {
      try {
        results[at] = [await work(item)];
      } catch (thrown) {
        problems[at] = problemsOf(thrown);
      }
    }
  };
  await Promise.all(Array.from({ length: MAX_PARALLEL }, worker));
  return { results: results.flat(), problems: problems.flat() };
}

export const UNCHANGED = "no machine was changed";
export const INCOMPLETE = "run the same command again to continue";

export function failOn(problems: readonly Problem[], outcome: string): void {
  if (problems.length > 0) throw new CliError(problems, { outcome });
}

/** Reads the facts of machines. Connections that need a password or a host key confirmation are opened one at a time. */
export function inspect<T extends { readonly destination: string }>(
  { connect }: Session,
  targets: readonly T[],
): Promise<{ results: (T & { facts: Facts })[]; problems: Problem[] }> {
  let prompting: Promise<unknown> = Promise.resolve();
  return forEach(targets, async (target) => {
    const remote = connect(target.destination);
    if (!(await remote.connect())) await (prompting = Promise.allSettled([prompting]).then(() => remote.run("")));
    const sentMs = Date.now();
    return { ...target, facts: parseFacts(await remote.run(FACTS_SCRIPT), sentMs, Date.now()) };
  });
}

/** Returns the IPv4 address that ssh connects to, unless it uses a jump host or the name has none. */
export async function dialledAddress({ connect }: Session, destination: string): Promise<string | undefined> {
  const host = await connect(destination).directHost();
  if (host === undefined) return undefined;
  const [result] = await Promise.allSettled([lookup(host, { family: 4 })]);
  return result.status === "fulfilled" ? result.value.address : undefined;
}
