import PostalMime from "postal-mime";
import { SMTPServer } from "smtp-server";
import { closeServer, serve } from "../shared/http.ts";
import { log, messageOf } from "../shared/log.ts";
import { runUntilSignal } from "../shared/run.ts";
import { numberSetting } from "../shared/settings.ts";
import { type ReceivedMail, mailPage } from "./page.ts";

/** Maximum number of emails kept in memory. The oldest are dropped first. */
const MAX_MAILS = 200;
const MAX_MAIL_BYTES = 1024 * 1024;

runUntilSignal(async () => {
  const mails: ReceivedMail[] = [];

  async function receive(raw: Buffer): Promise<void> {
    const parsed = await PostalMime.parse(raw);
    mails.unshift({
      id: parsed.messageId ?? "",
      from: parsed.from?.address ?? "",
      to: (parsed.to ?? []).map((it) => it.address ?? "").join(", "),
      subject: parsed.subject ?? "",
      text: parsed.text ?? "",
      receivedAt: new Date().toISOString(),
    });
    mails.splice(MAX_MAILS);
    log("received mail", { subject: parsed.subject });
  }

  const smtp = new SMTPServer({
    size: MAX_MAIL_BYTES,
    authOptional: true,
    disabledCommands: ["STARTTLS", "AUTH"],
    // Skip reverse DNS lookups so that a slow name server cannot delay delivery.
    disableReverseLookup: true,
    onData(stream, _, done) {
      const chunks: Buffer[] = [];
      stream.on("data", (chunk: Buffer) => chunks.push(chunk));
      stream.on("end", () => {
        if (stream.sizeExceeded) return done(new Error(`message exceeds ${MAX_MAIL_BYTES} bytes`));
        receive(Buffer.concat(chunks)).then(
          () => done(),
          (error: unknown) => done(new Error(messageOf(error))),
        );
      });
    },
  });
  smtp.on("error", (error) => log("connection failed", { error: messageOf(error) }));
  smtp.listen(numberSetting("SMTP_PORT"));
  const server = serve(numberSetting("PORT"), (_, path) => {
    if (path === "/livez") return { status: 200, body: { ok: true } };
    if (path === "/messages") return { status: 200, body: { messages: mails } };
    if (path === "/") return { status: 200, type: "text/html; charset=utf-8", body: mailPage(mails) };
    return { status: 404 };
  });
  return async () => {
    await new Promise<void>((resolve) => smtp.close(() => resolve()));
    await closeServer(server);
  };
});
