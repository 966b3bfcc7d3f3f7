import type { Fields, Message } from "@trireme/api";

/** Documentation for an API type and its fields, as shown by `kubectl explain`. */
export interface Text {
  readonly message: Message;
  readonly about: string;
  readonly fields: Readonly<Record<string, string>>;
}

export function text<F extends Fields>(
  message: Message<F>,
  about: string,
  fields: { readonly [K in keyof F]?: string } = {},
): Text {
  return { message, about, fields: fields as Record<string, string> };
}
