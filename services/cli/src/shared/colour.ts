import { stripVTControlCharacters, styleText } from "node:util";

/** Applies one or several of Node's text styles, such as "red" or ["bold", "cyan"]. */
export type Paint = (style: Parameters<typeof styleText>[0], text: string) => string;

interface Stream {
  readonly isTTY?: boolean;
}

/** Reports whether a stream is a terminal that supports escape sequences. */
export function isTerminal(stream: Stream, env = process.env): boolean {
  return stream.isTTY === true && env.TERM !== "dumb";
}

/** Returns a function that colours text if `stream` is a terminal and NO_COLOR is unset or empty (no-color.org). */
export function painter(stream: Stream, env = process.env): Paint {
  if (!isTerminal(stream, env) || (env.NO_COLOR ?? "") !== "") return (_, text) => printable(text);
  return (style, text) => styleText(style, printable(text), { validateStream: false });
}

/** Removes line breaks and the escape sequences with which a container's output could control the terminal. */
export function plainLine(text: string): string {
  return stripVTControlCharacters(text).replaceAll(/\p{Cc}/gu, " ");
}

/** Replaces control characters, with which the author of an object could control the reader's terminal. */
export function printable(text: string): string {
  return text.replaceAll(/[^\P{Cc}\n\t]/gu, "\uFFFD");
}
