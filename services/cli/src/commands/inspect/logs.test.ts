import { expect, it } from "vitest";
import { logsCommand } from "./logs.ts";

it.each([
  [["--since", "yesterday 23:00"], /--since.*must be a duration .* or a time/],
  [["--until", "2026-13-45"], /--until.*must be a duration .* or a time/],
  [["--since", "8h", "--until", "12h"], /--until is before --since/],
  [["--since", "2026-01-31 23:00", "--until", "2026-01-31 22:00"], /--until is before --since/],
  [["--until", "1h", "--follow"], /--until.*cannot be used with.*--follow/],
])("rejects %j", async (words, message) => {
  const command = logsCommand()
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
  await expect(command.parseAsync(words, { from: "user" })).rejects.toThrow(message);
});
