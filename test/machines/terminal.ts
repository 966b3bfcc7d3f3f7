/** The terminal of a reader of the guides, who responds to prompts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { stripVTControlCharacters } from "node:util";
import type { Finished } from "../e2e/process.ts";

const COMMAND_MS = 600_000;

/** The line to type whenever the output ends with a prompt. */
export type Answers = readonly (readonly [prompt: RegExp, line: string])[];

/** Runs a script on a terminal of a machine. `ssh` is the path of an ssh client that can log in there. */
export async function typeOn(ssh: string, host: string, script: string, answers: Answers): Promise<Finished> {
  const child = spawn(ssh, ["-tt", `root@${host}`, script], {
    env: { ...process.env, TERM: "dumb" },
    timeout: COMMAND_MS,
  });
  let output = "";
  let stderr = "";
  const shown = (): string => stripVTControlCharacters(output).replaceAll("\r", "");
  let answeredUpTo = 0;
  child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    const answer = answers.find(([prompt]) => prompt.test(shown().slice(answeredUpTo)));
    if (answer === undefined) return;
    answeredUpTo = shown().length;
    child.stdin.write(`${answer[1]}\r`);
  });
  const [code] = (await once(child, "close")) as [number | null];
  return { code: code ?? 124, stdout: shown(), stderr };
}
