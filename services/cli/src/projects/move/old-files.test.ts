import { expect, it } from "vitest";
import { writtenPaths } from "./old-files.ts";

const MOUNTS = [{ target: "/srv/app/data" }];
const uploads = Array.from({ length: 6 }, (_, i) => `A /app/uploads/${i}.png`);

it.each([
  ["nothing", [], []],
  ["only a mount point", ["C /srv", "A /srv/app", "A /srv/app/data"], []],
  ["temporary files", ["C /tmp", "A /tmp/a", "C /run", "C /app", "A /app/__pycache__", "A /app/server.pid"], []],
  ["only a deletion", ["C /etc", "D /etc/motd"], []],
  ["a changed file", ["C /etc", "C /etc/app.ini"], ["/etc/app.ini"]],
  ["a file beside a mount", ["C /srv", "C /srv/app", "A /srv/app/data", "A /srv/app/data.db"], ["/srv/app/data.db"]],
  ["a new folder", ["A /a.db", "C /app", "A /app/new", "A /app/new/1", "A /app/new/2"], ["/app/new", "/a.db"]],
  ["many files in a folder of the image", ["C /app", "C /app/uploads", ...uploads], ["/app/uploads"]],
])("names what a move leaves behind of a container that has written %s", (_, lines, expected) => {
  expect(writtenPaths(lines.join("\n"), MOUNTS)).toEqual(expected);
});
