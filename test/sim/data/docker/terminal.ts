/** Replaces the modules through which `tri` reaches its terminal and the programs in pods. */
import type { Streams, exec as realExec } from "../../../../services/cli/src/kubectl/pods/exec.ts";
import { currentProcess } from "../machine/globals.ts";
import { tryProgram } from "../machine/programs.ts";

export * from "../../../../services/cli/src/kubectl/objects/output.ts";

/** Events of `process` that the system never emits. */
export const SIGNALS = ["simulated interrupt" as NodeJS.Signals] as const;

const scope = (): Disposable => ({ [Symbol.dispose]() {} });

export { scope as announceOnInterrupt, scope as onInterrupt };
export const interruptible = <T>(_: string, work: () => Promise<T>): Promise<T> => work();
export async function interruptHandled(): Promise<void> {}
export function surviveLostOutput(): void {}
export const printLine = (line: string): void => currentProcess().machine.note(line);

/** The model has no images. The pods of the copies bind the claims. */
export async function warmUp(): Promise<void> {}

/** Runs the script with the machine's tool `exec`, which ignores its input. */
export const exec: typeof realExec = async (_, { pod }, command, streams: Streams) => {
  const { code, stdout } = await tryProgram(["exec", pod.metadata.uid!, command.at(-1)!]);
  await streams.stdout(Buffer.from(stdout));
  return code;
};
