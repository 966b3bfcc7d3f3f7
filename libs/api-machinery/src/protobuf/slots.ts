import type { Field, Message, Presence } from "@trireme/api";

/** Target of a protobuf field number: a regular field, or an embedded message that is inlined in JSON. */
type Slot = { readonly name: string; readonly field: Field<unknown, Presence> } | { readonly embedded: Message };

const slotsByMessage = new WeakMap<Message, ReadonlyMap<number, Slot>>();

/** Returns a message's fields, keyed by protobuf field number, in ascending order. */
export function slotsOf(message: Message): ReadonlyMap<number, Slot> {
  const known = slotsByMessage.get(message);
  if (known !== undefined) return known;
  const slots = new Map<number, Slot>();
  for (const [name, field] of Object.entries(message.fields)) {
    const { embedded, number } = field.definition;
    if (embedded !== undefined) slots.set(embedded.number, { embedded: embedded.message });
    else if (number > 0) slots.set(number, { name, field });
  }
  const sorted = new Map([...slots].toSorted(([a], [b]) => a - b));
  slotsByMessage.set(message, sorted);
  return sorted;
}
