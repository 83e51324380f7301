/**
 * Reads a bbolt file page by page and believes nothing: every page must be where it says it is, every element
 * within its page, every key after the one before. What is damaged is named with its offset; nothing is
 * guessed.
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
  viewOf,
} from './bolt-layout.ts'

/** A file as the reader sees it. */
export interface ByteSource {
  /** For messages. */
  readonly path: string
  readonly sizeBytes: number
  /** Exactly `length` bytes, fewer only at the end. */
  read(position: number, length: number): Uint8Array
}

/** The file is no snapshot, or a damaged one. */
export class SnapshotFileError extends Error {
  readonly path: string
  readonly offset: number
  constructor(options: { readonly path: string; readonly offset: number; readonly found: string }) {
    super(
      `${options.path} at offset ${options.offset}: ${options.found}. It is no intact snapshot: use another copy, or save a new one.`,
    )
    this.name = 'SnapshotFileError'
    this.path = options.path
    this.offset = options.offset
  }
}

/** More levels than any tree of 2^53 pages has: a page that is its own ancestor ends here. */
const depthMax = 60
const pageSizesTried = [4096, 8192, 16_384, 32_768, 65_536, 1024, 2048]

interface Page {
  readonly offset: number
  readonly bytes: Uint8Array
  readonly flags: number
  readonly count: number
}

export class BoltReader {
  readonly #source: ByteSource
  readonly meta: Meta

  /** @throws SnapshotFileError when neither meta page can be trusted */
  constructor(source: ByteSource) {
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
    if (best === undefined) throw this.#damaged(0, `neither meta page is right (the first: ${String(first)})`)
    if (
      best.pageBytes < 512 ||
      best.pageBytes > 1 << 20 ||
      best.pages * best.pageBytes > this.#source.sizeBytes
    ) {
      throw this.#damaged(
        0,
        `the meta page tells of ${best.pages} pages of ${best.pageBytes} bytes, the file has ${this.#source.sizeBytes} bytes`,
      )
    }
    return best
  }

  /** The buckets' names, in order. */
  buckets(): readonly string[] {
    return [...this.#walkRoot()].map(({ key }) => new TextDecoder().decode(key))
  }

  /** The keys and values of a bucket, in order; nothing when there is no such bucket. */
  *bucket(name: string): Generator<LeafItem & { readonly offset: number }> {
    const wanted = new TextEncoder().encode(name)
    for (const { key, value, offset } of this.#walkRoot()) {
      if (Buffer.compare(key, wanted) !== 0) continue
      if (value.length < bucketHeaderBytes) throw this.#damaged(offset, `bucket ${name} has no header`)
      const root = Number(viewOf(value).getBigUint64(0, true))
      if (root > 0) yield* this.#tree(root, 0)
      else yield* this.#leaf(this.#inline(value.subarray(bucketHeaderBytes), offset), 0)
      return
    }
  }

  #walkRoot(): Generator<LeafItem & { readonly offset: number }> {
    return this.#tree(this.meta.root, bucketFlag)
  }

  /** All items below a root, across pages in order too: a page that is found twice ends here. */
  *#tree(root: number, flags: number): Generator<LeafItem & { readonly offset: number }> {
    let before: Uint8Array | undefined
    for (const item of this.#walk(root, { flags, depth: 0 })) {
      if (before !== undefined && Buffer.compare(before, item.key) >= 0) {
        throw this.#damaged(item.offset, 'a key is not after the one of the page before')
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
    if (at.depth > depthMax) throw this.#damaged(page.offset, `page ${id} lies too deep`)
    if (page.flags === pageFlags.leaf) {
      yield* this.#leaf(page, at.flags)
      return
    }
    if (page.flags !== pageFlags.branch) {
      throw this.#damaged(page.offset, `page ${id} has flags ${page.flags}, not a branch's or a leaf's`)
    }
    const view = viewOf(page.bytes)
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
    const view = viewOf(page.bytes)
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
        `an element reaches to byte ${start + length} of a page of ${page.bytes.length}`,
      )
    }
    return page.bytes.subarray(start, start + length)
  }

  #page(id: number): Page {
    const { pageBytes, pages } = this.meta
    const offset = id * pageBytes
    if (id < 2 || id >= pages) throw this.#damaged(0, `page ${id} is asked for, there are ${pages}`)
    const head = this.#source.read(offset, pageBytes)
    if (head.length < pageHeaderBytes) throw this.#damaged(offset, 'the file ends here')
    const found = Number(viewOf(head).getBigUint64(0, true))
    if (found !== id) throw this.#damaged(offset, `the page says that it is page ${found}, not ${id}`)
    const overflow = viewOf(head).getUint32(12, true)
    if (id + overflow >= pages) throw this.#damaged(offset, `page ${id} goes on beyond the end of the file`)
    const bytes = overflow === 0 ? head : this.#source.read(offset, (1 + overflow) * pageBytes)
    return this.#checkCount({ offset, bytes })
  }

  #inline(bytes: Uint8Array, offset: number): Page {
    if (bytes.length < pageHeaderBytes) throw this.#damaged(offset, 'an inline bucket is cut short')
    const page = this.#checkCount({ offset, bytes })
    if (page.flags !== pageFlags.leaf) throw this.#damaged(offset, 'an inline bucket is no leaf')
    return page
  }

  #checkCount({ offset, bytes }: { readonly offset: number; readonly bytes: Uint8Array }): Page {
    const view = viewOf(bytes)
    const count = view.getUint16(10, true)
    if (pageHeaderBytes + count * elementBytes > bytes.length) {
      throw this.#damaged(offset, `${count} elements do not fit in ${bytes.length} bytes`)
    }
    return { offset, bytes, flags: view.getUint16(8, true), count }
  }
}
