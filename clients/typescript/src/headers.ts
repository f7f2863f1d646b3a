/** Returns the headers as an object whose names match in any letter case. Senders and proxies spell them as they like. */
export function inAnyCase(headers: Record<string, string>): Record<string, string> {
  const stored = (name: string | symbol): string | symbol =>
    typeof name === "symbol" || name in headers ? name : (Object.keys(headers).find((it) => it.toLowerCase() === name.toLowerCase()) ?? name);
  return new Proxy(headers, {
    get: (_, name) => Reflect.get(headers, stored(name)),
    has: (_, name) => Reflect.has(headers, stored(name)),
    set: (_, name, value) => Reflect.set(headers, stored(name), value),
    deleteProperty: (_, name) => Reflect.deleteProperty(headers, stored(name)),
  });
}
