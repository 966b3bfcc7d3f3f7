import type { Finished, RunOptions } from "../e2e/process.ts";

/** Runs shell commands somewhere. */
export abstract class Shell {
  abstract run(script: string, options?: RunOptions): Promise<Finished>;

  /** Returns the output of a command. Throws if it fails. */
  async ok(script: string, options?: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await this.run(script, options);
    if (code !== 0) throw new Error(`${script}: exit ${code}\n${stdout}\n${stderr}`);
    return stdout;
  }
}

/** The network namespace of a lab, in which commands have this machine's files. */
export interface LabShell extends Shell {
  readonly address: string;
  readonly netns: string;
  readonly dir: string;
}
