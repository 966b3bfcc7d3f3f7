import { createTransport } from "nodemailer";
import { openDatabase } from "../shared/database.ts";
import { closeServer, serve } from "../shared/http.ts";
import { log, messageOf } from "../shared/log.ts";
import { openQueue } from "../shared/queue.ts";
import { runUntilSignal } from "../shared/run.ts";
import { numberSetting, setting } from "../shared/settings.ts";
import { type DueMail, toMessage } from "./message.ts";

/** How long to block on the Redis queue before polling the database for pending emails. */
const POLL_SECONDS = 5;
/** The liveness probe fails if one iteration of the work loop takes longer than this. */
const ITERATION_TIMEOUT_MS = 60_000;
const RETRY_MS = 1_000;
const SMTP_MS = 10_000;

runUntilSignal(async () => {
  const database = openDatabase();
  const queue = openQueue();
  const smtp = createTransport({
    host: setting("SMTP_HOST"),
    port: numberSetting("SMTP_PORT"),
    secure: false,
    ignoreTLS: true,
    connectionTimeout: SMTP_MS,
    socketTimeout: SMTP_MS,
  });
  const addresses = { from: setting("MAIL_FROM"), to: setting("MAIL_TO") };
  let stopping = false;
  let iterationStart = Date.now();

  /**
   * Sends the pending email with this ID, or the oldest one if no ID is given. The row stays locked while sending, so
   * other workers skip it. A crash before the commit causes the email to be resent with the same Message-ID.
   */
  async function sendOne(id: string | undefined): Promise<boolean> {
    return database.transaction(async (query) => {
      const [mail] = await query<DueMail>(
        `select mails.id::text, articles.id::text as "articleId", title, author, left(body, 500) as excerpt
           from mails join articles on articles.id = article_id
          where sent_at is null and ($1::bigint is null or mails.id = $1::bigint)
          order by mails.id limit 1 for update of mails skip locked`,
        [id ?? null],
      );
      if (mail === undefined) return false;
      await smtp.sendMail(toMessage(mail, addresses));
      await query("update mails set sent_at = now() where id = $1", [mail.id]);
      log("sent mail", { mail: mail.id, article: mail.articleId });
      return true;
    });
  }

  async function work(): Promise<void> {
    while (!stopping) {
      iterationStart = Date.now();
      try {
        const id = queue.isReady() ? await queue.take(POLL_SECONDS) : undefined;
        if (id !== undefined) await sendOne(id);
        else while (!stopping && (await sendOne(undefined))) iterationStart = Date.now();
        if (!queue.isReady()) await pause(RETRY_MS);
      } catch (error) {
        if (!stopping) log("failed to send mail", { error: messageOf(error) });
        await pause(RETRY_MS);
      }
    }
  }

  const server = serve(numberSetting("PORT"), async (_, path) => {
    if (path === "/livez")
      return { status: Date.now() - iterationStart < ITERATION_TIMEOUT_MS ? 200 : 503, body: { iterationStart } };
    if (path === "/readyz") {
      await database.query("select 1");
      return { status: queue.isReady() ? 200 : 503, body: { redis: queue.isReady() } };
    }
    return { status: 404 };
  });
  const working = work();
  return async () => {
    stopping = true;
    // Closing the queue unblocks the worker. An email that is already being sent is allowed to finish.
    queue.close();
    await working;
    smtp.close();
    await closeServer(server);
    await database.close();
  };
});

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
