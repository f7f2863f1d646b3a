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

/** Only a text with one of these can have a number that JavaScript would change. */
const MAY_BE_LONG = /[\d.]{16}|\d[eE][+-]?\d{3}/;

/** Like `JSON.parse`, but a number that JavaScript would round becomes a string with its digits. */
export function fromJson(text: string): unknown {
  if (!MAY_BE_LONG.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_name, value: unknown, context?: { source?: string }) => {
    const source = context?.source;
    return typeof value === "number" && source !== undefined && !isExact(value, source) ? source : value;
  });
}

function isExact(value: number, source: string): boolean {
  if (/^-?\d+$/.test(source)) return Number.isSafeInteger(value);
  const significant = (number: string): string => number.replace(/[eE].*|\D/g, "").replace(/^0+/, "").replace(/(?<!0)0+$/, "");
  return significant(String(value)) === significant(source);
}
