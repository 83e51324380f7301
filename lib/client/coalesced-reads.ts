/**
 * Lets workers share a costly read. Each caller gets the result of a read that began after its call, and so
 * includes every write that the caller has seen. For each key, one read runs and at most one waits.
 */
export function coalesceReads<Key, Result>(
  read: (key: Key) => Promise<Result>,
): (key: Key) => Promise<Result> {
  const latest = new Map<Key, { readonly result: Promise<Result>; hasBegun: boolean }>()
  return (key) => {
    const earlier = latest.get(key)
    if (earlier && !earlier.hasBegun) return earlier.result
    const result = Promise.allSettled([earlier?.result]).then(async (): Promise<Result> => {
      entry.hasBegun = true
      try {
        return await read(key)
      } finally {
        if (latest.get(key) === entry) latest.delete(key)
      }
    })
    const entry = { result, hasBegun: false }
    latest.set(key, entry)
    return result
  }
}
