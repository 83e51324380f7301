/**
 * Reads an untrusted bbolt file page by page, validating page ids, element bounds and key order. Corruption
 * is reported with its offset.
 */
import {
  bucketFlag,
  bucketHeaderBytes,
  decodeMetaPage,
  elementBytes,
  type LeafItem,
  type Meta,
  pageFlags,
  pageHeaderBytes,
  pageViewOf,
} from './bolt-layout.ts'

/** Random access to a file's bytes. */
export interface RandomAccessFile {
  /** For error messages. */
  readonly path: string
  readonly sizeBytes: number
  /** Exactly `length` bytes, fewer only at the end. */
  read(position: number, length: number): Uint8Array
}

/** The file is corrupt or is not a snapshot. */
export class SnapshotFileError extends Error {
  readonly path: string
  readonly offset: number
  constructor(options: { readonly path: string; readonly offset: number; readonly found: string }) {
    super(
      `${options.path} at offset ${options.offset}: ${options.found}. This is not a valid snapshot: use another copy, or save a new one.`,
    )
    this.name = 'SnapshotFileError'
    this.path = options.path
    this.offset = options.offset
  }
}

/** Deeper than any tree of 2^53 pages, so only a cycle can exceed it. */
const depthMax = 60
const pageSizesTried = [4096, 8192, 16_384, 32_768, 65_536, 1024, 2048]

interface Page {
  readonly offset: number
  readonly bytes: Uint8Array
  readonly flags: number
  readonly count: number
}

export class BoltReader {
  readonly #source: RandomAccessFile
  readonly meta: Meta

  /** @throws SnapshotFileError when neither meta page can be trusted */
  constructor(source: RandomAccessFile) {
    this.#source = source
    this.meta = this.#readMeta()
  }

  #damaged(offset: number, found: string): SnapshotFileError {
    return new SnapshotFileError({ path: this.#source.path, offset, found })
  }

  #readMeta(): Meta {
    const first = decodeMetaPage(this.#source.read(0, 128))
    const sizes = typeof first === 'string' ? pageSizesTried : [first.pageBytes]
    const others = sizes.map((size) => decodeMetaPage(this.#source.read(size, 128)))
    const metas = [first, ...others].filter((meta) => typeof meta !== 'string')
    const [best] = metas.sort((a, b) => b.transaction - a.transaction)
    if (best === undefined)
      throw this.#damaged(0, `both meta pages are invalid (the first: ${String(first)})`)
    if (
      best.pageBytes < 512 ||
      best.pageBytes > 1 << 20 ||
      best.pages * best.pageBytes > this.#source.sizeBytes
    ) {
      throw this.#damaged(
        0,
        `the meta page declares ${best.pages} pages of ${best.pageBytes} bytes, but the file has ${this.#source.sizeBytes} bytes`,
      )
    }
    return best
  }

  /** The buckets' names, in order. */
  buckets(): readonly string[] {
    return [...this.#walkRoot()].map(({ key }) => new TextDecoder().decode(key))
  }

  /** Yields a bucket's items in key order, or nothing if the bucket does not exist. */
  *bucket(name: string): Generator<LeafItem & { readonly offset: number }> {
    const wanted = new TextEncoder().encode(name)
    for (const { key, value, offset } of this.#walkRoot()) {
      if (Buffer.compare(key, wanted) !== 0) continue
      if (value.length < bucketHeaderBytes) throw this.#damaged(offset, `bucket ${name} has no header`)
      const root = Number(pageViewOf(value).getBigUint64(0, true))
      if (root > 0) yield* this.#tree(root, 0)
      else yield* this.#leaf(this.#inline(value.subarray(bucketHeaderBytes), offset), 0)
      return
    }
  }

  #walkRoot(): Generator<LeafItem & { readonly offset: number }> {
    return this.#tree(this.meta.root, bucketFlag)
  }

  /** Yields all items under a root. Checking key order across pages also detects a page referenced twice. */
  *#tree(root: number, flags: number): Generator<LeafItem & { readonly offset: number }> {
    let before: Uint8Array | undefined
    for (const item of this.#walk(root, { flags, depth: 0 })) {
      if (before !== undefined && Buffer.compare(before, item.key) >= 0) {
        throw this.#damaged(item.offset, 'keys are not in order across pages')
      }
      before = item.key
      yield item
    }
  }

  *#walk(
    id: number,
    at: { readonly flags: number; readonly depth: number },
  ): Generator<LeafItem & { readonly offset: number }> {
    const page = this.#page(id)
    if (at.depth > depthMax) throw this.#damaged(page.offset, `page ${id} is nested too deeply`)
    if (page.flags === pageFlags.leaf) {
      yield* this.#leaf(page, at.flags)
      return
    }
    if (page.flags !== pageFlags.branch) {
      throw this.#damaged(page.offset, `page ${id} has flags ${page.flags}, expected a branch or leaf`)
    }
    const view = pageViewOf(page.bytes)
    let before: Uint8Array | undefined
    for (let index = 0; index < page.count; index += 1) {
      const element = pageHeaderBytes + index * elementBytes
      const start = element + view.getUint32(element, true)
      const key = this.#slice(page, start, view.getUint32(element + 4, true))
      before = this.#inOrder(page, before, key)
      yield* this.#walk(Number(view.getBigUint64(element + 8, true)), {
        flags: at.flags,
        depth: at.depth + 1,
      })
    }
  }

  *#leaf(page: Page, flags: number): Generator<LeafItem & { readonly offset: number }> {
    const view = pageViewOf(page.bytes)
    let before: Uint8Array | undefined
    for (let index = 0; index < page.count; index += 1) {
      const element = pageHeaderBytes + index * elementBytes
      if (view.getUint32(element, true) !== flags) {
        throw this.#damaged(
          page.offset + element,
          `an element has flags ${view.getUint32(element, true)}, not ${flags}`,
        )
      }
      const start = element + view.getUint32(element + 4, true)
      const keyBytes = view.getUint32(element + 8, true)
      const key = this.#slice(page, start, keyBytes)
      before = this.#inOrder(page, before, key)
      const value = this.#slice(page, start + keyBytes, view.getUint32(element + 12, true))
      yield { key, value, offset: page.offset + start }
    }
  }

  #inOrder(page: Page, before: Uint8Array | undefined, key: Uint8Array): Uint8Array {
    if (before !== undefined && Buffer.compare(before, key) >= 0) {
      throw this.#damaged(page.offset, 'keys are not in order')
    }
    return key
  }

  #slice(page: Page, start: number, length: number): Uint8Array {
    if (start + length > page.bytes.length) {
      throw this.#damaged(
        page.offset,
        `an element extends to byte ${start + length} of a ${page.bytes.length}-byte page`,
      )
    }
    return page.bytes.subarray(start, start + length)
  }

  #page(id: number): Page {
    const { pageBytes, pages } = this.meta
    const offset = id * pageBytes
    if (id < 2 || id >= pages)
      throw this.#damaged(0, `page ${id} is out of range; the file has ${pages} pages`)
    const head = this.#source.read(offset, pageBytes)
    if (head.length < pageHeaderBytes) throw this.#damaged(offset, 'unexpected end of file')
    const found = Number(pageViewOf(head).getBigUint64(0, true))
    if (found !== id) throw this.#damaged(offset, `the page has id ${found}, expected ${id}`)
    const overflow = pageViewOf(head).getUint32(12, true)
    if (id + overflow >= pages) throw this.#damaged(offset, `page ${id} extends past the end of the file`)
    const bytes = overflow === 0 ? head : this.#source.read(offset, (1 + overflow) * pageBytes)
    return this.#checkCount({ offset, bytes })
  }

  #inline(bytes: Uint8Array, offset: number): Page {
    if (bytes.length < pageHeaderBytes) throw this.#damaged(offset, 'an inline bucket is truncated')
    const page = this.#checkCount({ offset, bytes })
    if (page.flags !== pageFlags.leaf) throw this.#damaged(offset, 'an inline bucket is not a leaf')
    return page
  }

  #checkCount({ offset, bytes }: { readonly offset: number; readonly bytes: Uint8Array }): Page {
    const view = pageViewOf(bytes)
    const count = view.getUint16(10, true)
    if (pageHeaderBytes + count * elementBytes > bytes.length) {
      throw this.#damaged(offset, `${count} elements do not fit in ${bytes.length} bytes`)
    }
    return { offset, bytes, flags: view.getUint16(8, true), count }
  }
}
