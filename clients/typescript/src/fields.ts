/** Refuses a field that would be ignored, such as a misspelled one. In plain JavaScript no compiler does that. */
export function refuseUnknown(given: object, known: readonly string[]): void {
  const [unknown] = Object.entries(given).find(([name, value]) => value !== undefined && !known.includes(name)) ?? [];
  if (unknown !== undefined) throw new TypeError(`${unknown}: unknown field: must be one of ${known.join(", ")}`);
}
