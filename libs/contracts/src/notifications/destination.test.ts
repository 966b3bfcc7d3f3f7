import { expect, it } from "vitest";
import { describeDestination, parseDestination } from "./destination.ts";

it.each([
  ["https://hooks.slack.com/services/T0/B0/s3cret", "slack at hooks.slack.com"],
  ["slack+http://chat.example.com:8065/hooks/s3cret", "slack at chat.example.com"],
  ["https://discord.com/api/webhooks/1/s3cret", "discord at discord.com"],
  ["https://:s3cret@ntfy.sh/s3cret\n", "ntfy at ntfy.sh"],
  ["https://api.telegram.org/bot1:s3cret/sendMessage?chat_id=-5", "telegram at api.telegram.org"],
  ["https://hc-ping.com/s3cret", "heartbeat at hc-ping.com"],
  ["https://kuma.example.com/api/push/s3cret?status=up", "heartbeat at kuma.example.com"],
  ["https://hooks.slack.com.example.com/s3cret", "webhook at hooks.slack.com.example.com"],
  ["http://[::1]/s3cret", "webhook at ::1"],
  ["http://0x7f.1/s3cret", "webhook at 127.0.0.1"],
  ["smtp://me:s3cret@example.com?to=a+b@example.com,c@example.com", "mail to a+b@example.com, c@example.com"],
])("describes %j as %s", (url, description) => {
  expect(describeDestination(parseDestination(url))).toBe(description);
});

it("takes the sender from the user name, and decodes the password", () => {
  expect(parseDestination("smtps://me@example.com:p%2Fw@mail.example.com?to=ops@example.com")).toEqual({
    kind: "mail",
    host: "mail.example.com",
    port: 465,
    isTls: true,
    from: "me@example.com",
    to: ["ops@example.com"],
    login: { user: "me@example.com", password: "p/w" },
  });
});

it.each([
  ["s3cret", "malformed"],
  ["smtp://me:s3cret/x@example.com?to=a@example.com", "malformed"],
  ["smtp://me:s3cret%@example.com?to=a@example.com", "%25"],
  ["file:///s3cret", "must begin with"],
  ["smtp://me:s3cret@example.com", "mail addresses"],
  ["smtp://example.com?to=a@example.com%0D%0ABcc:s3cret@example.com", "mail addresses"],
  ["smtp://example.com?to=a@example.com&sendmail=s3cret", "only from= and to="],
  ["https://api.telegram.org/bot1:s3cret/sendMessage", "chat_id"],
  ["https://example.com/#s3cret", "signing key"],
])("rejects %j without quoting it", (url, reason) => {
  expect(() => parseDestination(url)).toThrow(reason);
  expect(() => parseDestination(url)).not.toThrow("s3cret");
});
