/** Length limit for quoted values in errors. */
const QUOTED_LENGTH = 200;

/** Truncates client-supplied text for use in an error message, which may quote it several times. */
export function shorten(text: string, limit = QUOTED_LENGTH): string {
  return text.length > limit ? `${text.slice(0, limit)}...` : text;
}
