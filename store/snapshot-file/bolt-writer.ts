/**
 * Writes a bbolt file in one pass. Keys arrive in order, so each tree is built left to right. Memory use is
 * one open page per level plus a write buffer.
 *
 *   key 1 … 60 ──▶ leaf 3 ─┐
 *   key 61 … 120 ▶ leaf 4 ─┼─▶ branch 9 ─┐
 *   …                      ┘             ├─▶ root
 */
import { assert } from '../../lib/platform/assert.ts'
import {
  type BranchItem,
  bucketFlag,
  bucketValue,
  elementBytes,
  encodeBranch,
  encodeFreelist,
  encodeLeaf,
  encodeMetaPage,
  type LeafItem,
  pageBytes,
  pageHeaderBytes,
} from './bolt-layout.ts'

export interface ByteSink {
  write(bytes: Uint8Array, position: number): void
}

/** Size of the write buffer. */
const bufferBytes = 256 * 1024
const freelistPage = 2
const firstPage = 3

export class BoltWriter {
  readonly #sink: ByteSink
  readonly #buckets: LeafItem[] = []
  #pages = firstPage
  #buffer: Uint8Array[] = []
  #buffered = 0
  #position = firstPage * pageBytes
  #open: { readonly name: Uint8Array; readonly tree: Tree } | undefined

  constructor(sink: ByteSink) {
    this.#sink = sink
    sink.write(new Uint8Array(firstPage * pageBytes), 0)
  }

  /** Finishes the current bucket and starts a new one. Names must be in byte order. */
  bucket(name: string): void {
    this.#endBucket()
    const bytes = new TextEncoder().encode(name)
    const before = this.#buckets.at(-1)?.key
    assert(before === undefined || isBefore(before, bytes), () => `bucket ${name} is out of order`)
    this.#open = { name: bytes, tree: new Tree(this.#append) }
  }

  /**
   * Adds an item to the current bucket, in key order. The bytes are referenced until their page is written.
   */
  put(key: Uint8Array, value: Uint8Array): void {
    assert(this.#open !== undefined, 'a key is put outside of a bucket')
    this.#open.tree.put({ key, value })
  }

  readonly #append = (encode: (id: number) => Uint8Array): number => {
    const id = this.#pages
    const bytes = encode(id)
    this.#pages += bytes.length / pageBytes
    this.#buffer.push(bytes)
    this.#buffered += bytes.length
    if (this.#buffered >= bufferBytes) this.#flush()
    return id
  }

  #flush(): void {
    const [only, ...more] = this.#buffer
    if (only === undefined) return
    this.#sink.write(more.length === 0 ? only : new Uint8Array(Buffer.concat(this.#buffer)), this.#position)
    this.#position += this.#buffered
    this.#buffer = []
    this.#buffered = 0
  }

  #endBucket(): void {
    if (this.#open === undefined) return
    const { name, tree } = this.#open
    this.#open = undefined
    this.#buckets.push({ key: name, value: bucketValue(tree.finish()) })
  }

  /** Completes the file and returns its size in bytes. */
  finish(): number {
    this.#endBucket()
    const root = this.#append((id) => encodeLeaf(id, this.#buckets, bucketFlag))
    this.#flush()
    const meta = { pageBytes, root, freelist: freelistPage, pages: this.#pages }
    const head = [
      encodeMetaPage(0, { ...meta, transaction: 0 }),
      encodeMetaPage(1, { ...meta, transaction: 1 }),
      encodeFreelist(freelistPage),
    ]
    this.#sink.write(new Uint8Array(Buffer.concat(head)), 0)
    return this.#pages * pageBytes
  }
}

type Append = (encode: (id: number) => Uint8Array) => number

/** One bucket's tree. */
class Tree {
  readonly #append: Append
  #leaf: LeafItem[] = []
  #leafBytes = pageHeaderBytes
  readonly #branches: OpenBranch[] = []
  #lastKey: Uint8Array | undefined

  constructor(append: Append) {
    this.#append = append
  }

  put(item: LeafItem): void {
    const last = this.#lastKey
    assert(last === undefined || isBefore(last, item.key), 'keys must be in order and unique')
    this.#lastKey = item.key
    const size = elementBytes + item.key.length + item.value.length
    if (this.#leaf.length > 0 && this.#leafBytes + size > pageBytes) this.#flushLeaf()
    this.#leaf.push(item)
    this.#leafBytes += size
  }

  #flushLeaf(): void {
    const items = this.#leaf
    const [first] = items
    if (first === undefined) return
    this.#leaf = []
    this.#leafBytes = pageHeaderBytes
    const child = this.#append((id) => encodeLeaf(id, items, 0))
    this.#add(0, { key: first.key, child })
  }

  #add(level: number, item: BranchItem): void {
    const branch = (this.#branches[level] ??= { items: [], bytes: pageHeaderBytes })
    const size = elementBytes + item.key.length
    // A branch needs at least two children, even if their keys overflow the page.
    if (branch.items.length >= 2 && branch.bytes + size > pageBytes) this.#flushBranch(level)
    branch.items.push(item)
    branch.bytes += size
  }

  #flushBranch(level: number): void {
    const branch = this.#branches[level]
    const first = branch?.items[0]
    if (branch === undefined || first === undefined) return
    const { items } = branch
    branch.items = []
    branch.bytes = pageHeaderBytes
    const child = this.#append((id) => encodeBranch(id, items))
    this.#add(level + 1, { key: first.key, child })
  }

  /** Returns the root page, or undefined if the tree is empty. */
  finish(): number | undefined {
    this.#flushLeaf()
    for (let level = 0; level < this.#branches.length; level += 1) {
      const items = this.#branches[level]?.items ?? []
      const isTop = level === this.#branches.length - 1
      if (isTop && items.length === 1) return items[0]?.child
      this.#flushBranch(level)
    }
    return undefined
  }
}

interface OpenBranch {
  items: BranchItem[]
  bytes: number
}

function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) < 0
}
