import { openDatabase } from "../shared/database.ts";
import { log, messageOf } from "../shared/log.ts";

/** Migration steps, each run once. Add new steps at the end and never change existing ones. */
const STEPS = [
  `create table articles (
     id bigint generated always as identity primary key,
     title text not null, author text not null, body text not null,
     created_at timestamptz not null default now());
   create table comments (
     id bigint generated always as identity primary key,
     article_id bigint not null references articles on delete cascade,
     author text not null, body text not null,
     created_at timestamptz not null default now());
   create index on comments (article_id);`,
  // Pending emails are stored in the database. Redis is only used to wake up the worker.
  `create table mails (
     id bigint generated always as identity primary key,
     article_id bigint not null references articles on delete cascade,
     created_at timestamptz not null default now(),
     sent_at timestamptz);
   create index on mails (id) where sent_at is null;`,
] as const;

/** Key of the advisory lock that serializes migrations. */
const LOCK = 4_242;
/** A new database needs a few seconds to start after its pod has been scheduled. */
const TIMEOUT_MS = 120_000;
const RETRY_MS = 500;

/** Migrates the database schema. Safe to run from several pods at once. */
export async function migrate(): Promise<void> {
  const database = openDatabase();
  const deadline = Date.now() + TIMEOUT_MS;
  for (let lastError = ""; ;) {
    try {
      const done = await database.transaction(async (query) => {
        await query("select pg_advisory_xact_lock($1)", [LOCK]);
        await query("create table if not exists migrations (step int primary key, at timestamptz default now())");
        const before = await query<{ step: number }>("select step from migrations");
        const known = new Set(before.map((row) => row.step));
        const due = STEPS.map((sql, step) => ({ sql, step })).filter(({ step }) => !known.has(step));
        for (const { sql, step } of due) {
          await query(sql);
          await query("insert into migrations (step) values ($1)", [step]);
        }
        return due.length;
      });
      log("migrated database", { steps: done });
      break;
    } catch (error) {
      if (Date.now() > deadline) throw error;
      if (lastError !== messageOf(error)) log("waiting for database", { error: messageOf(error) });
      lastError = messageOf(error);
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
  await database.close();
}
