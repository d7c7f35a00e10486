// The order of the spam thresholds. The API changes one setting at a time, so it cannot check this.

export const THRESHOLDS = ["filter.junk_score", "filter.reject_score"];

/** Returns whether all mail that reaches the threshold for Junk would be rejected. 0 disables one. */
export const areReversed = (junk: unknown, reject: unknown): boolean =>
  typeof junk === "number" && typeof reject === "number" && reject > 0 && reject <= junk;
