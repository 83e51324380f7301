/**
 * Reads the edits in a LevelDB database's MANIFEST. An unreadable MANIFEST is left for LevelDB to report,
 * because it does verify that file.
 *
 *   log   32 KiB blocks of records: u32 checksum · u16 length · u8 type (1 full, 2 first, 3 middle, 4 last)
 *   edit  a sequence of fields, each a tag followed by numbers or length-prefixed bytes
 *
 * Source: LevelDB doc/log_format.md, db/version_edit.cc.
 */
import { existsSync, readdirSync, readFileSync, truncateSync } from 'node:fs'

const blockBytes = 32 * 1024
const headerBytes = 7

/** Files are identified by their numbers. */
interface Edit {
  /** The offset of the edit's first record in the MANIFEST. */
  readonly offset: number
  readonly added: readonly number[]
  readonly removed: readonly number[]
  /** The oldest log that is still needed. */
  readonly log: number | undefined
}

/** Returns the names of the live tables. Any other is a leftover from a crash, which LevelDB deletes. */
export function liveTables(directory: string): readonly string[] {
  const live = new Set<number>()
  for (const { added, removed } of readManifest(directory)?.edits ?? []) {
    for (const table of removed) live.delete(table)
    for (const table of added) live.add(table)
  }
  const isLive = (name: string) => /\.(ldb|sst)$/.test(name) && live.has(Number.parseInt(name, 10))
  return readdirSync(directory).filter(isLive).sort()
}

/**
 * Removes the MANIFEST's last edit if its new table is missing, because LevelDB would refuse to open. LevelDB
 * writes an edit before it syncs the directory, so a power cut can keep the edit and lose the table's
 * directory entry. LevelDB deletes the files from which the table was built only after both syncs, so as long
 * as all of those files exist, removing the edit loses nothing.
 */
export function undoUnfinishedEdit(directory: string): void {
  const { path, edits = [] } = readManifest(directory) ?? {}
  const last = edits.at(-1)
  if (path === undefined || last === undefined) return
  const exists = (file: number, suffix: string) =>
    existsSync(`${directory}/${String(file).padStart(6, '0')}.${suffix}`)
  if (last.added.every((table) => exists(table, 'ldb'))) return
  const formerLog = edits.slice(0, -1).findLast(({ log }) => log !== undefined)?.log
  const hasSources = last.removed.every((table) => exists(table, 'ldb'))
  if (hasSources && formerLog !== undefined && exists(formerLog, 'log')) truncateSync(path, last.offset)
}

function readManifest(directory: string): { readonly path: string; readonly edits: Edit[] } | undefined {
  const names = readdirSync(directory)
  if (!names.includes('CURRENT')) return undefined
  const name = readFileSync(`${directory}/CURRENT`, 'utf8').trim()
  if (!names.includes(name)) return undefined
  const path = `${directory}/${name}`
  try {
    return { path, edits: [...editsOf(readFileSync(path))] }
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/** Reassembles the edits from their records, and like LevelDB ignores a torn last one. @throws RangeError */
function* editsOf(log: Buffer): Generator<Edit> {
  let parts: Buffer[] = []
  for (let at = 0, offset = 0; at + headerBytes <= log.length;) {
    const left = blockBytes - (at % blockBytes)
    if (left < headerBytes) {
      at += left
      continue
    }
    const length = log.readUInt16LE(at + 4)
    const type = log.readUInt8(at + 6)
    if ((type === 0 && length === 0) || at + headerBytes + length > log.length) return
    parts.push(log.subarray(at + headerBytes, at + headerBytes + length))
    at += headerBytes + length
    if (type === 1 || type === 4) {
      yield parseEdit(Buffer.concat(parts), offset)
      parts = []
      offset = at
    }
  }
}

function parseEdit(edit: Buffer, offset: number): Edit {
  const added: number[] = []
  const removed: number[] = []
  let log: number | undefined
  let at = 0
  const number = () => {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = edit.readUInt8(at)
      at += 1
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
  }
  const skipBytes = () => {
    const length = number()
    at += length
  }
  while (at < edit.length) {
    const tag = number()
    if (tag === 1) {
      skipBytes()
    } else if (tag === 2) {
      log = number()
    } else if (tag === 3 || tag === 4 || tag === 9) {
      number()
    } else if (tag === 5) {
      number()
      skipBytes()
    } else if (tag === 6) {
      number()
      removed.push(number())
    } else if (tag === 7) {
      number()
      added.push(number())
      number()
      skipBytes()
      skipBytes()
    } else {
      throw new RangeError(`unknown MANIFEST field tag ${tag}`)
    }
  }
  return { offset, added, removed, log }
}
