/**
 * Parses an ascending list of Job index ranges, such as `0-2,5`, and returns the inclusive bounds of each. Returns
 * undefined if the text is invalid.
 */
export function indexRanges(text: string): (readonly [first: number, last: number])[] | undefined {
  const ranges: (readonly [number, number])[] = [];
  let next = 0;
  for (const part of text.split(",")) {
    const match = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(part);
    if (match === null) return undefined;
    const first = Number(match[1]);
    const last = Number(match[2] ?? first);
    if (first < next || last < first) return undefined;
    ranges.push([first, last]);
    next = last + 1;
  }
  return ranges;
}
