import { expect, it } from "vitest";
import { type ChannelStore, muteChannel } from "./channels.ts";

it("ends the muting with null, since a merge patch keeps an omitted field", async () => {
  const sent: string[] = [];
  const patch = async (_: string, { body }: { body: unknown }) => sent.push(JSON.stringify(body));
  const store = { channels: { patch } } as unknown as ChannelStore;
  await muteChannel(store, "ops", Date.parse("2026-01-01T00:00:00Z"));
  await muteChannel(store, "ops");
  expect(sent).toEqual(['{"spec":{"mutedUntil":"2026-01-01T00:00:00Z"}}', '{"spec":{"mutedUntil":null}}']);
});
