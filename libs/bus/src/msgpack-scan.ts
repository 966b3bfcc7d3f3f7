/** Checks MessagePack before it is decoded, since any node can send a message, and any user can store an object. */

/** The extension types that `pack` writes: `undefined`, and MessagePack's timestamp. */
const USED_EXTENSIONS = new Set([0x00, 0xff]);

/**
 * Returns whether the key of a map starts with a digit. Throws if one is not a string, or at an extension that no value
 * uses: with msgpackr's references, 300 bytes describe a graph whose traversal takes many seconds.
 */
export function scan(bytes: Buffer): { hasNumericKey: boolean } {
  let position = 0;
  let hasNumericKey = false;
  const skip = (length: number): void => {
    position += length;
  };
  const read = (size: number): number => {
    skip(size);
    return bytes.readUIntBE(position - size, size);
  };
  /** Returns undefined for the token of another type. */
  const stringLength = (token: number): number | undefined => {
    if (token >= 0xa0 && token <= 0xbf) return token - 0xa0;
    return token >= 0xd9 && token <= 0xdb ? read(1 << (token - 0xd9)) : undefined;
  };
  const key = (): void => {
    const length = stringLength(read(1));
    if (length === undefined) throw new Error("a key is not a string");
    hasNumericKey ||= length > 0 && bytes[position]! >= 0x30 && bytes[position]! <= 0x39;
    skip(length);
  };
  const extension = (length: number): void => {
    const type = read(1);
    if (!USED_EXTENSIONS.has(type)) throw new Error(`unsupported extension type ${type}`);
    skip(length);
  };
  /** Skips a value other than a map or an array. */
  const scalar = (token: number): void => {
    if (token >= 0xc4 && token <= 0xc6) skip(read(1 << (token - 0xc4))); // binary
    else if (token >= 0xc7 && token <= 0xc9) extension(read(1 << (token - 0xc7)));
    else if (token === 0xca || token === 0xcb) skip(4 << (token - 0xca)); // float
    else if (token >= 0xcc && token <= 0xd3) skip(1 << (token % 4)); // integer
    else if (token >= 0xd4 && token <= 0xd8) extension(1 << (token - 0xd4));
    else skip(stringLength(token) ?? 0);
  };
  const value = (): void => {
    const token = read(1);
    const isShort = token >= 0x80 && token <= 0x9f;
    if (!isShort && (token < 0xdc || token > 0xdf)) return scalar(token);
    const isMap = isShort ? token < 0x90 : token >= 0xde;
    for (let left = isShort ? token % 16 : read(2 << (token % 2)); left > 0; left--) {
      if (isMap) key();
      value();
    }
  };
  value();
  return { hasNumericKey };
}
