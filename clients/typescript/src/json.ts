/** A payload that is JSON already, and is not encoded again. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    if (typeof text !== "string") throw new TypeError("JsonText: must be a string");
    JSON.parse(text);
    this.text = text;
  }
}

export function toJson(payload: unknown): string {
  const text: string | undefined = payload instanceof JsonText ? payload.text : JSON.stringify(payload, replace);
  if (text === undefined) throw new TypeError("payload: required, and must be writable as JSON");
  return text;
}

/** `JSON.stringify` refuses a bigint, and writes a Map or a Set as `{}`. */
function replace(_name: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  if (value instanceof JsonText) throw new TypeError("payload: JsonText must be the whole payload");
  return value;
}
