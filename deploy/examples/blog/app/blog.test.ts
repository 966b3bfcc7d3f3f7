import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { LIMITS, toNewArticle, toNewComment } from "./backend/article.ts";
import { folderStore } from "./backend/stores.ts";
import { readUpload, saveUpload } from "./backend/uploads.ts";
import { mailPage } from "./mail/page.ts";
import { RequestError } from "./shared/http.ts";
import { toMessage } from "./worker/message.ts";

function errorOf(read: () => unknown): RequestError {
  try {
    read();
  } catch (error) {
    if (error instanceof RequestError) return error;
    throw error;
  }
  throw new Error("expected a RequestError");
}

describe("an article", () => {
  it("is trimmed", () => {
    expect(toNewArticle({ title: " Two\nlines ", author: "Ada", body: "\n  a\n\n  b \n" })).toEqual({
      title: "Two lines",
      author: "Ada",
      body: "a\n\n  b",
    });
  });

  it("is rejected with a message per invalid field", () => {
    const long = "x".repeat(LIMITS.title + 1);
    expect(errorOf(() => toNewArticle({ title: long, author: "  ", body: 7 })).fields).toEqual({
      title: "At most 150 characters, currently 151.",
      author: "Please fill this in.",
      body: "Please fill this in.",
    });
    expect(errorOf(() => toNewArticle([])).message).toBe("The body must be an object.");
    expect(errorOf(() => toNewComment({ author: "Ada", body: "\0" })).fields).toEqual({ body: "Please fill this in." });
  });
});

describe("a mail", () => {
  const mail = { id: "7", articleId: "3", title: "A <b>title</b>", author: "Ada", excerpt: "It begins." };
  const message = toMessage(mail, { from: "blog@blog.example", to: "readers@blog.example" });

  it("always has the same Message-ID", () => {
    expect(message.messageId).toBe("<mail-7@blog.example>");
    expect(message.text).toContain("/articles/3");
  });

  it("is escaped on the mailbox page", () => {
    const received = { ...message, id: message.messageId, receivedAt: "2026-11-22T13:00:00Z" };
    expect(mailPage([received])).toContain("<h2>New article: A &lt;b&gt;title&lt;/b&gt;</h2>");
    expect(mailPage([])).toContain("No mail yet.");
  });
});

it("stores an upload once, and serves it only by its name and never as a page", async () => {
  const folder = mkdtempSync(join(tmpdir(), "uploads-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const body = Buffer.from("<script></script>");
  const stores = [folderStore(folder)];
  const [name] = await Promise.all([saveUpload(stores, body), saveUpload(stores, body)]);
  expect(readdirSync(folder)).toEqual([name]);
  expect(await readUpload(stores, name)).toEqual({ status: 200, body, type: "application/octet-stream" });
  for (const other of [`../${basename(folder)}/${name}`, "0".repeat(64)])
    await expect(readUpload(stores, other)).rejects.toMatchObject({ status: 404 });
});
