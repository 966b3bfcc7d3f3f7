import type { RepoFile, Violation } from "./repo.ts";

/** Files that the rules do not apply to: this list with its tests, and generated files. */
const EXEMPT = ["test/tidy/language", "package-lock.json"];

/** Words and phrases that do not belong in code and documents, and the terms to use instead. */
const BANNED: readonly (readonly [pattern: RegExp, instead: string])[] = [
  // Software is not a person.
  [/\b(?:tells|told)\b/i, "reports, notifies, sends"],
  [/\b(?:hears?|heard)\b/i, "receives, detects"],
  [/\b(?:asks|asked)\b/i, "requests, calls"],
  [/\bbeliev(?:es?|ed|ing)\b/i, "assumes, expects; for a write: preconditions"],
  // Kubernetes' queues and caches have a method `forget`, and one of its events ends in "or forgot".
  [/\b(?:forgets|(?<!or )forgot|forgotten|forget(?![`"(]))\b/i, "removes, drops, evicts"],
  [/\b(?:gives?|gave|given) up\b/i, "times out, stops retrying"],
  [/\b(?:speaks?|spoken)\b/i, "uses, supports; for an API version: served"],
  [/\bvouch(?:es)?\b/i, "covers, confirms"],
  [/\blook(?:s|ed)? after\b/i, "manages, runs"],
  [/\bwishes\b/i, "requests, needs"],
  [/\bof (?:its|their) own accord\b/i, "without a request, on its own"],
  // Vague subjects.
  [/\bwho(?:ever|m)\b/i, "name the subject: the caller, the client, the member"],
  [/\bwho (?:asks?|comes?|does|has|holds?|is|knows?|may|needs?|wants?)\b/i, "name the subject: the caller, the client"],
  [/\b(?:some|any|every)body\b/i, "name the subject: a client, any member, all peers"],
  [/(?<!["'`])\bnobody\b(?!["'`:])/i, "name the subject: no client, no member"],
  // Invented terms that have a standard equivalent.
  [/\boffices?\b/i, "leadership, leading"],
  [/(?<!front |next )\bdoors?\b/i, "handler, server, endpoint"],
  [/\bthe (?:same )?road\b/i, "path"],
  [/\bin the dark\b/i, "without updates"],
  [/\b(?:comes?|came) about\b/i, "happens, completes"],
  [/\bin (?:its|their) own words\b/i, "in its own format"],
  [/\bborn\b/i, "created"],
  [/\b(?:anew|any more|stray|doomed)\b/i, "again; no longer; orphaned; terminating"],
  [/\b(?:puts?|putting) together\b/i, "combines"],
  [/\ba while ago\b|\bnow and then\b/i, "periodically; or state the interval"],
  [/\ba moment ago\b/i, "just, recently"],
  [/\bsigns? of life\b/i, "heartbeat, response"],
  [/\bin vain\b/i, "without success; for credentials: invalid"],
  [/\bpatience\b/i, "timeout"],
  [/\bstrangers?\b/i, "unauthenticated client, unauthorized client"],
  [/\bjudges?\b/i, "authorizer, authorizes"],
  [/\bmakes? (?:\w+ )?true\b/i, "reconciles"],
  [/\/\*\* Limit of\b/, "Maximum number of, Maximum size of"],
  [/\/\*\* Longest time\b/, "Timeout, Maximum time"],
  [/\bin a circle\b/i, "in a cycle"],
  // Grammar.
  [/\/\*\* Is (?:called|notified)\b/, "Called, Notified"],
  [/\bfrom which on\b/i, "at which, above which"],
  [/\b(?:is|has|uses?) (?:an)?other \w+ than\b/i, "differs from, other than"],
  [/\bthe (?:message why|used fields)\b/i, "the reason why, the relevant fields"],
  [/\bfurther (?:DNS names?|arguments|occurrences|settings)\b/i, "additional"],
  [/\blast but one\b/i, "second to last"],
  [/\balso if\b/i, "even if"],
  [/\bcontinues? although\b/i, "continue even if"],
  [/\ballows? to\b/i, "allows reading, permits"],
  [
    /\bsome (?:hundred|thousand|ten thousand|dozens?|seconds|minutes|milliseconds|kilobytes)\b/i,
    "a few, several, about",
  ],
];

/** Reports banned words. */
export function checkLanguage(file: RepoFile): Violation[] {
  if (EXEMPT.some((start) => file.path.startsWith(start))) return [];
  const present = BANNED.filter(([pattern]) => pattern.test(file.text));
  const out: Violation[] = [];
  for (const [at, line] of file.text.split("\n").entries()) {
    for (const [pattern, instead] of present) {
      const found = pattern.exec(line);
      if (found === null) continue;
      const message = `line ${at + 1}: "${found[0]}": use ${instead}`;
      out.push({ path: file.path, rule: "language", message });
    }
  }
  return out;
}
