import { TriremeError, parseJson } from "@trireme/base";
import type { User } from "../request/user.ts";
import { JobProcess, programBeside } from "./job-process.ts";
import type { YamlDocument } from "./read-documents.ts";

/** The server parses the result again, at a cost in time and memory that grows with its values more than its bytes. */
const MAX_VALUES = 500_000;

type Parsed = { readonly json: string; readonly values: number } | { readonly problem: string };

const parser = new JobProcess<string, Parsed>({
  program: programBeside(import.meta.url, "yaml"),
  maxWaitingPerUser: 4,
  exceeded: (limit) => `the YAML body takes too much ${limit} to parse; send JSON`,
});

/**
 * Parses all documents in a child process, since the parser reads less than 1 MB/s and would block the server. Throws
 * BadRequest for invalid YAML, RequestEntityTooLarge, or TooManyRequests if the user's queue is full.
 */
export async function parseYaml(text: string, user: User): Promise<YamlDocument[]> {
  const result = await parser.run(text, user);
  if ("problem" in result) throw new TriremeError("BadRequest", `the body is not valid YAML: ${result.problem}`);
  if (result.values > MAX_VALUES) {
    const message = `the body has more than ${MAX_VALUES} values`;
    throw new TriremeError("RequestEntityTooLarge", message, { fix: "send it in parts" });
  }
  return parseJson(result.json) as YamlDocument[];
}
