import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";
import { serveJobs } from "./jobs.ts";

it("serves jobs although a crash has left a file at the path of the socket", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-jobs-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const socket = `${dir}/job.sock`;
  writeFileSync(socket, "");
  onTestFinished(serveJobs({ socket, command: ["echo", "done"] }, () => {}));
  expect(await text(connect(socket))).toBe("done\n");
});
