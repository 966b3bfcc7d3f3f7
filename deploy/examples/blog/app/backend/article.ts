import { RequestError } from "../shared/http.ts";

export interface NewArticle {
  readonly title: string;
  readonly author: string;
  readonly body: string;
}

export interface NewComment {
  readonly author: string;
  readonly body: string;
}

/** Maximum field lengths in characters. The HTML form enforces the same limits. */
export const LIMITS = { title: 150, author: 60, body: 20_000, comment: 2_000 } as const;

/** Validates a new article. Throws a RequestError with a message per invalid field. */
export function toNewArticle(input: unknown): NewArticle {
  const problems: Record<string, string> = {};
  const fields = record(input);
  const article = {
    title: text(fields, "title", LIMITS.title, problems).replaceAll(/\s+/g, " "),
    author: text(fields, "author", LIMITS.author, problems).replaceAll(/\s+/g, " "),
    body: text(fields, "body", LIMITS.body, problems),
  };
  throwIfInvalid(problems);
  return article;
}

export function toNewComment(input: unknown): NewComment {
  const problems: Record<string, string> = {};
  const fields = record(input);
  const comment = {
    author: text(fields, "author", LIMITS.author, problems).replaceAll(/\s+/g, " "),
    body: text(fields, "body", LIMITS.comment, problems),
  };
  throwIfInvalid(problems);
  return comment;
}

function record(input: unknown): Readonly<Record<string, unknown>> {
  if (typeof input === "object" && input !== null && !Array.isArray(input)) return input as Record<string, unknown>;
  throw new RequestError(400, "The body must be an object.");
}

function text(
  fields: Readonly<Record<string, unknown>>,
  name: string,
  limit: number,
  problems: Record<string, string>,
): string {
  const value = fields[name];
  // PostgreSQL's `text` type cannot store NUL characters.
  const trimmed = typeof value === "string" ? value.replaceAll("\0", "").trim() : "";
  if (trimmed === "") problems[name] = "Please fill this in.";
  else if (trimmed.length > limit) problems[name] = `At most ${limit} characters, currently ${trimmed.length}.`;
  return trimmed;
}

function throwIfInvalid(problems: Readonly<Record<string, string>>): void {
  if (Object.keys(problems).length > 0) throw new RequestError(400, "Some fields are invalid.", problems);
}
