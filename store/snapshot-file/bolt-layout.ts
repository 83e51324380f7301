/**
 * The bbolt file format: fixed-size pages, of which the first two are meta pages and the rest are B+tree
 * nodes. Integers use the writer's native byte order, assumed here to be little-endian.
 *
 *   page     id u64, flags u16, count u16, overflow u32 (number of extra pages), then `count` elements
 *   branch   element: pos u32, key length u32, child page u64
 *   leaf     element: flags u32 (1: a bucket), pos u32, key length u32, value length u32
 *            `pos` is the key's offset from the start of the element; the value follows the key
 *   bucket   a leaf value: root page u64, sequence u64; if the root is 0, its page follows inline
 *   meta     magic u32, version u32, page size u32, flags u32, root bucket (16 bytes), freelist page u64,
 *            pages in use u64, transaction u64, FNV-1a of the preceding fields u64
 *
 * The valid meta page with the higher transaction id is current. Source: go.etcd.io/bbolt page.go, db.go
 * (format version 2).
 */
export const pageHeaderBytes = 16
export const elementBytes = 16
export const pageFlags = { branch: 1, leaf: 2, meta: 4, freelist: 16 } as const
export const bucketFlag = 1
export const bucketHeaderBytes = 16
/** The page size used for writing. The reader also accepts other sizes. */
export const pageBytes = 4096

const magic = 0xed0cdaed
const version = 2
const metaBytes = 64
/** The freelist page number of a file without a freelist. */
const noFreelist = 0xffff_ffff_ffff_ffffn

export interface Meta {
  readonly pageBytes: number
  /** The page of the root bucket. */
  readonly root: number
  readonly freelist: number | undefined
  /** Number of pages in use. The file may be longer. */
  readonly pages: number
  readonly transaction: number
}

export function pageViewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

function fnv1a(bytes: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n
  for (const byte of bytes) hash = ((hash ^ BigInt(byte)) * 0x100000001b3n) & 0xffff_ffff_ffff_ffffn
  return hash
}

export function encodeMetaPage(id: number, meta: Meta): Uint8Array {
  const page = new Uint8Array(meta.pageBytes)
  const view = pageViewOf(page)
  view.setBigUint64(0, BigInt(id), true)
  view.setUint16(8, pageFlags.meta, true)
  const at = pageHeaderBytes
  view.setUint32(at, magic, true)
  view.setUint32(at + 4, version, true)
  view.setUint32(at + 8, meta.pageBytes, true)
  view.setBigUint64(at + 16, BigInt(meta.root), true)
  view.setBigUint64(at + 32, meta.freelist === undefined ? noFreelist : BigInt(meta.freelist), true)
  view.setBigUint64(at + 40, BigInt(meta.pages), true)
  view.setBigUint64(at + 48, BigInt(meta.transaction), true)
  view.setBigUint64(at + 56, fnv1a(page.subarray(at, at + 56)), true)
  return page
}

/** Returns a description of the problem if the page is invalid. */
export function decodeMetaPage(page: Uint8Array): Meta | string {
  if (page.length < pageHeaderBytes + metaBytes) return 'the page is truncated'
  const view = pageViewOf(page)
  const at = pageHeaderBytes
  const foundMagic = view.getUint32(at, true)
  if (foundMagic !== magic) return `magic ${foundMagic.toString(16)}, not ${magic.toString(16)}`
  const foundVersion = view.getUint32(at + 4, true)
  if (foundVersion !== version) return `bbolt version ${foundVersion}, not ${version}`
  if (view.getBigUint64(at + 56, true) !== fnv1a(page.subarray(at, at + 56)))
    return 'its checksum does not match'
  const freelist = view.getBigUint64(at + 32, true)
  return {
    pageBytes: view.getUint32(at + 8, true),
    root: Number(view.getBigUint64(at + 16, true)),
    freelist: freelist === noFreelist ? undefined : Number(freelist),
    pages: Number(view.getBigUint64(at + 40, true)),
    transaction: Number(view.getBigUint64(at + 48, true)),
  }
}

/** Encodes a bucket's value. A bucket without a root gets an empty inline page. */
export function bucketValue(root: number | undefined): Uint8Array {
  const value = new Uint8Array(bucketHeaderBytes + (root === undefined ? pageHeaderBytes : 0))
  const view = pageViewOf(value)
  if (root === undefined) view.setUint16(bucketHeaderBytes + 8, pageFlags.leaf, true)
  else view.setBigUint64(0, BigInt(root), true)
  return value
}

export interface LeafItem {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export interface BranchItem {
  readonly key: Uint8Array
  readonly child: number
}

/** Encodes a leaf, padded to whole pages. `flags` applies to every element. */
export function encodeLeaf(id: number, items: readonly LeafItem[], flags: number): Uint8Array {
  const sizes = items.map(({ key, value }) => key.length + value.length)
  const page = newPage(id, pageFlags.leaf, sizes)
  const view = pageViewOf(page)
  let data = pageHeaderBytes + items.length * elementBytes
  items.forEach(({ key, value }, index) => {
    const at = pageHeaderBytes + index * elementBytes
    view.setUint32(at, flags, true)
    view.setUint32(at + 4, data - at, true)
    view.setUint32(at + 8, key.length, true)
    view.setUint32(at + 12, value.length, true)
    page.set(key, data)
    page.set(value, data + key.length)
    data += key.length + value.length
  })
  return page
}

/** Encodes a branch, padded to whole pages. */
export function encodeBranch(id: number, items: readonly BranchItem[]): Uint8Array {
  const page = newPage(
    id,
    pageFlags.branch,
    items.map(({ key }) => key.length),
  )
  const view = pageViewOf(page)
  let data = pageHeaderBytes + items.length * elementBytes
  items.forEach(({ key, child }, index) => {
    const at = pageHeaderBytes + index * elementBytes
    view.setUint32(at, data - at, true)
    view.setUint32(at + 4, key.length, true)
    view.setBigUint64(at + 8, BigInt(child), true)
    page.set(key, data)
    data += key.length
  })
  return page
}

/** Encodes an empty freelist. A file written in one pass has no free pages. */
export function encodeFreelist(id: number): Uint8Array {
  return newPage(id, pageFlags.freelist, [])
}

function newPage(id: number, flags: number, dataSizes: readonly number[]): Uint8Array {
  let size = pageHeaderBytes + dataSizes.length * elementBytes
  for (const each of dataSizes) size += each
  const count = Math.ceil(size / pageBytes)
  const page = new Uint8Array(count * pageBytes)
  const view = pageViewOf(page)
  view.setBigUint64(0, BigInt(id), true)
  view.setUint16(8, flags, true)
  view.setUint16(10, dataSizes.length, true)
  view.setUint32(12, count - 1, true)
  return page
}
