export const HOUR = 3600_000;
export const DAY = 24 * HOUR;
export const MIB = 2 ** 20;
export const GIB = 2 ** 30;
