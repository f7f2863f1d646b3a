import { types } from "node:util";

import { wasNumber } from "./numbers.js";

/** A payload that is JSON already, and is not encoded again. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    if (typeof text !== "string") throw new TypeError("JsonText: must be a string");
    JSON.parse(text);
    this.text = text;
  }
}

const { rawJSON } = JSON as JSON & { rawJSON(text: string): object };

/** Like `JSON.stringify`, but refuses what that would write as `{}` or `null` although it is something else. Errors name `field`. */
export function toJson(given: unknown, field: "payload" | "headers" = "payload"): string {
  if (given instanceof JsonText) return given.text;
  const text: string | undefined = JSON.stringify(given, function (this: Record<string, unknown>, name, value: unknown) {
    if (typeof value === "string") return field === "payload" && wasNumber(this, name, value) ? rawJSON(value) : value;
    const loss = describeLoss(value, this, name);
    if (loss) throw new TypeError(`${field}: ${name === "" ? "the value" : JSON.stringify(name)} ${loss}`);
    if (typeof value === "bigint") return String(value);
    if (value instanceof Map) return Object.fromEntries(value);
    if (value instanceof Set) return [...value];
    if (value instanceof JsonText) throw new TypeError("payload: JsonText must be the whole payload");
    return value;
  });
  if (text === undefined) throw new TypeError(`${field}: required, and must be writable as JSON`);
  return text;
}

/** Says why a member cannot be written, and what to do. `value` is the result of the member's `toJSON`, if it has one. */
function describeLoss(value: unknown, holder: Record<string, unknown>, name: string): string | undefined {
  if (typeof value === "number" && !Number.isFinite(value)) return `is ${value}, which JSON cannot hold: pass a finite number or null`;
  // The dates of Luxon, Day.js and Moment behave like a Date.
  if (value === null && Number.isNaN(holder[name]?.valueOf?.())) return "is an invalid date: pass a valid one or null";
  if (typeof value === "function" && Array.isArray(holder)) return "is a function: call it";
  if (typeof value !== "object" || value === null) return undefined;
  if ("then" in value && typeof value.then === "function") return "is a promise: await it";
  if (types.isNativeError(value) || value instanceof Error) return "is an Error, whose message would be left out: pass that message";
  if (value instanceof Map) return value.keys().some(hasNoText) ? "is a Map with objects as keys: pass an array of its entries" : undefined;
  if (isHollow(value)) return `(${value.constructor?.name || "an iterator"}) would be written as {}: pass its content, or give it a toJSON`;
  return undefined;
}

function hasNoText(key: unknown): boolean {
  return String(key) === "[object Object]";
}

/** Says whether an object has content, but none that JSON sees. An instance of a class without any state is not hollow. */
function isHollow(value: object): boolean {
  let prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || Array.isArray(value) || Object.keys(value).length > 0) return false;
  if (value instanceof Set || types.isTypedArray(value) || types.isBoxedPrimitive(value)) return false;
  if (Object.prototype.toString.call(value) !== "[object Object]") return true;
  // The last prototype is that of all objects, which is another one in each context of a test runner.
  for (; prototype && Object.getPrototypeOf(prototype); prototype = Object.getPrototypeOf(prototype)) {
    const hasGetter = Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
    // Only the source of a class shows its private fields.
    if (hasGetter || /[\s;{.]#[\w$]/.test(String(prototype.constructor))) return true;
  }
  return false;
}
