/**
 * Runs calls in batches of 1, 2, 4, …, so that a quota or admission plugin that rejects them all sees one
 * request instead of 500.
 * Source: Kubernetes pkg/controller/replicaset (slowStartBatch).
 */

/** The maximum number of calls in flight. */
export const concurrencyMax = 32

/** Stops after the first batch with a failure, and returns its errors. */
export async function slowStart<T>(items: readonly T[], call: Call<T>): Promise<readonly unknown[]> {
  for (let start = 0, size = 1; start < items.length; size = Math.min(size * 2, concurrencyMax)) {
    const errors = await together(items.slice(start, start + size), call)
    if (errors.length > 0) return errors
    start += size
  }
  return []
}

/** Makes all calls with bounded concurrency, regardless of failures. Returns the errors. */
export async function inBatches<T>(items: readonly T[], call: Call<T>): Promise<readonly unknown[]> {
  const errors: unknown[] = []
  for (let start = 0; start < items.length; start += concurrencyMax)
    errors.push(...(await together(items.slice(start, start + concurrencyMax), call)))
  return errors
}

type Call<T> = (item: T) => Promise<unknown>

async function together<T>(items: readonly T[], call: Call<T>): Promise<readonly unknown[]> {
  const results = await Promise.allSettled(items.map((item) => call(item)))
  return results.filter((result) => result.status === 'rejected').map((result) => result.reason as unknown)
}
