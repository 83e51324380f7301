/**
 * A faster `{ ...base, ...fields }` for code that runs in every request. In Node 20, a spread copy that then
 * gains a field gets a hidden class of its own. That class lives until a full collection, and every read of
 * the copy misses the inline caches. For API objects, whose keys may include `__proto__`, use `withFields`.
 */
export function extend<A extends object, B extends object>(base: A, fields: B): A & B {
  return Object.assign({}, base, fields)
}
