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

/** Reads at revision `at`, or at the current revision. @throws StoreError, or the abort reason */
export async function readCurrentObjects(
  store: StoreClient,
  prefix: string,
  options: {
    readonly at?: number | undefined
    readonly signal?: AbortSignal
    readonly pageMax?: number
    readonly transformer: ValueTransformer | undefined
  },
): Promise<CurrentObjects> {
  const rangeEnd = prefixEnd(keyBytes(prefix))
  const objects: StoredObject[] = []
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
    objects.push(...(await fromStore(page.kvs, options.transformer)))
    const last = page.kvs.at(-1)
    if (!page.more || !last) return { objects, revision }
    key = Uint8Array.of(...last.key, 0)
  }
}
