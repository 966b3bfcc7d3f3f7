import type { JsonObject } from "../values/json.ts";
import { type TimeType, repairTime } from "../values/time.ts";
import type { Message } from "./message.ts";

/** A field that is a time or can contain one. */
interface TimeField {
  readonly name: string;
  readonly isSingle: boolean;
  readonly of: TimeType | readonly TimeField[];
}

/** Makes the times of a stored value canonical, in place. One time that Go cannot parse fails a client's whole list. */
export function repairTimes(message: Message, value: object): void {
  repair(timeFields(message), value);
}

function repair(of: TimeField["of"], value: unknown): unknown {
  if (typeof of === "string") return value && repairTime(of, value as string);
  const object = value as JsonObject;
  for (const field of of) {
    const given = object[field.name] as JsonObject | undefined;
    if (!given) continue;
    if (field.isSingle) object[field.name] = repair(field.of, given);
    else if (Array.isArray(given)) for (let i = 0; i < given.length; i++) given[i] = repair(field.of, given[i]);
    else for (const key of Object.keys(given)) given[key] = repair(field.of, given[key]);
  }
  return value;
}

const known = new WeakMap<Message, readonly TimeField[]>();

function timeFields(message: Message): readonly TimeField[] {
  const found = known.get(message);
  if (found !== undefined) return found;
  const fields = Object.entries(message.fields).flatMap(([name, { definition }]): TimeField[] => {
    const { of, shape } = definition;
    const isSingle = shape === "one";
    if (of === "time" || of === "microTime") return [{ name, isSingle, of }];
    return typeof of === "string" || timeFields(of).length === 0 ? [] : [{ name, isSingle, of: timeFields(of) }];
  });
  known.set(message, fields);
  return fields;
}
