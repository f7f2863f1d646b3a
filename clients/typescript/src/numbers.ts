// A number that JavaScript would round is read as a string. A string cannot say that it was a number, so this module remembers it.
import { AsyncLocalStorage } from "node:async_hooks";

/** Only a text with one of these can have a number that JavaScript would change. */
const MAY_BE_LONG = /[\d.]{16}|\d[eE][+-]?\d{3}/;
/** This many digits tell all doubles apart. */
const DOUBLE_DIGITS = 17;

/** The long numbers of each object and array that was read, by their names. */
const places = new WeakMap<object, Map<string, string>>();
/** The labels of the long numbers in the message that is being handled. They are found again in a copy of its payload. */
const handled = new AsyncLocalStorage<ReadonlySet<string>>();

export interface ParsedJson {
  value: unknown;
  /** The labels of its long numbers, except those that a string has too. */
  labels: ReadonlySet<string>;
}

/** Like `JSON.parse`, but a number that JavaScript would round becomes a string with its digits. */
export function parseJson(text: string): ParsedJson {
  const numbers = new Set<string>();
  if (!MAY_BE_LONG.test(text)) return { value: JSON.parse(text), labels: numbers };
  const strings = new Set<string>();
  const value: unknown = JSON.parse(text, function (this: object, name, parsed: unknown, context?: { source?: string }) {
    if (typeof parsed === "string" && /^-?\d/.test(parsed)) strings.add(label(this, name, parsed));
    const source = context?.source;
    if (typeof parsed !== "number" || source === undefined || isDouble(parsed, source)) return parsed;
    places.set(this, (places.get(this) ?? new Map<string, string>()).set(name, source));
    numbers.add(label(this, name, source));
    return source;
  });
  return { value, labels: numbers.difference(strings) };
}

/** Runs the handler of a message with this payload. */
export function whileHandling<Result>({ labels }: ParsedJson, handler: () => Result): Result {
  return labels.size === 0 ? handler() : handled.run(labels, handler);
}

/** Says whether this string, a member of `holder`, was read as a number. */
export function wasNumber(holder: object, name: string, text: string): boolean {
  return places.get(holder)?.get(name) === text || (handled.getStore()?.has(label(holder, name, text)) ?? false);
}

/** An element has no name, because its index changes in a filtered or sorted array. */
function label(holder: object, name: string, text: string): string {
  return Array.isArray(holder) ? text : `${text} ${name}`;
}

/** A fraction is a double if it is that double's shortest form, or the double printed with as many digits. */
function isDouble(value: number, source: string): boolean {
  if (/^-?\d+$/.test(source)) return Number.isSafeInteger(value);
  if (!Number.isFinite(value)) return false;
  const digits = significant(source);
  if (digits === significant(String(value))) return true;
  if (digits.length > DOUBLE_DIGITS) return false;
  // JavaScript rounds a final 5 up, and C may round it down.
  return digits === significant(value.toPrecision(digits.length)) || `${digits}5` === significant(value.toPrecision(100));
}

function significant(number: string): string {
  return number.replace(/[eE].*|\D/g, "").replace(/^0+/, "").replace(/(?<!0)0+$/, "");
}
