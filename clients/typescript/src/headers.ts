/**
 * Lets the names of these headers match in any letter case. Senders and proxies spell them as they like. Only the prototype is a
 * proxy, because a proxy cannot be cloned for a worker thread.
 */
export function inAnyCase(headers: Record<string, string>): Record<string, string> {
  const stored = (name: string | symbol): string | undefined =>
    typeof name === "symbol" || name in Object.prototype ? undefined : Object.keys(headers).find((it) => it.toLowerCase() === name.toLowerCase());
  const otherSpellings = new Proxy(Object.prototype, {
    get(usual, name, receiver): unknown {
      const found = stored(name);
      return found === undefined ? Reflect.get(usual, name, receiver) : headers[found];
    },
    has: (usual, name) => name in usual || stored(name) !== undefined,
    set: (usual, name, value, receiver) => Reflect.set(usual, stored(name) ?? name, value, receiver),
  });
  return Object.setPrototypeOf(headers, otherSpellings);
}
