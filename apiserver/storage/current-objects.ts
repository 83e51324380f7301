/** Reads a consistent snapshot of a key prefix, page by page. */
import { prefixEnd, type StoreClient } from '../../store/client/store-client.ts'
import { keyBytes } from './keys.ts'
import { fromStore, type StoredObject } from './stored-object.ts'
import type { ValueTransformer } from './value-transformer.ts'

export const storePageMax = 500

export interface CurrentObjects {
  readonly objects: readonly StoredObject[]
  readonly revision: number
}

interface ReadOptions {
  /** The revision to read. The default is the current one. */
  readonly at?: number | undefined
  readonly signal?: AbortSignal
  readonly pageMax?: number
  readonly transformer: ValueTransformer | undefined
}

/** @throws StoreError, or the abort reason */
export async function readCurrentObjects(
  store: StoreClient,
  prefix: string,
  options: ReadOptions,
): Promise<CurrentObjects> {
  const objects: StoredObject[] = []
  let revision = 0
  for await (const page of readPages(store, prefix, options)) {
    objects.push(...page.objects)
    revision = page.revision
  }
  return { objects, revision }
}

/** Yields at least one page. All have the same revision. @throws StoreError, or the abort reason */
export async function* readPages(
  store: StoreClient,
  prefix: string,
  options: ReadOptions,
): AsyncGenerator<CurrentObjects> {
  const rangeEnd = prefixEnd(keyBytes(prefix))
  let key = keyBytes(prefix)
  let revision = options.at
  for (;;) {
    const page = await store.range(
      {
        key,
        rangeEnd,
        limit: options.pageMax ?? storePageMax,
        ...(revision === undefined ? {} : { revision }),
      },
      { signal: options.signal },
    )
    revision ??= page.revision
    yield { objects: await fromStore(page.kvs, options.transformer), revision }
    const last = page.kvs.at(-1)
    if (!page.more || !last) return
    key = Uint8Array.of(...last.key, 0)
  }
}
