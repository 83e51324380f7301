/**
 * Finds a LevelDB database's live table files by replaying the edits in its MANIFEST. Any other table is a
 * leftover from a crash, which LevelDB deletes. An unreadable MANIFEST is left for LevelDB to report, because
 * it does verify that file.
 *
 *   log   32 KiB blocks of records: u32 checksum · u16 length · u8 type (1 full, 2 first, 3 middle, 4 last)
 *   edit  a sequence of fields, each a tag followed by numbers or length-prefixed bytes
 *
 * Source: LevelDB doc/log_format.md, db/version_edit.cc.
 */
import { readdirSync, readFileSync } from 'node:fs'

const blockBytes = 32 * 1024
const headerBytes = 7

/** Returns the names of the live tables, or none if the database is absent or its MANIFEST is unreadable. */
export function liveTables(directory: string): readonly string[] {
  const names = readdirSync(directory)
  if (!names.includes('CURRENT')) return []
  const manifest = readFileSync(`${directory}/CURRENT`, 'utf8').trim()
  if (!names.includes(manifest)) return []
  const live = new Set<number>()
  try {
    for (const edit of editsOf(readFileSync(`${directory}/${manifest}`))) applyEdit(edit, live)
  } catch (error) {
    if (error instanceof RangeError) return []
    throw error
  }
  return names.filter((name) => /\.(ldb|sst)$/.test(name) && live.has(Number.parseInt(name, 10))).sort()
}

/** Reassembles a log's records from their fragments. @throws RangeError */
function* editsOf(log: Buffer): Generator<Buffer> {
  let parts: Buffer[] = []
  for (let at = 0; at + headerBytes <= log.length; ) {
    const left = blockBytes - (at % blockBytes)
    if (left < headerBytes) {
      at += left
      continue
    }
    const length = log.readUInt16LE(at + 4)
    const type = log.readUInt8(at + 6)
    if (type === 0 && length === 0) return
    parts.push(log.subarray(at + headerBytes, at + headerBytes + length))
    at += headerBytes + length
    if (type === 1 || type === 4) {
      yield Buffer.concat(parts)
      parts = []
    }
  }
}

function applyEdit(edit: Buffer, live: Set<number>): void {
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
    if (tag === 1) skipBytes()
    else if (tag === 2 || tag === 3 || tag === 4 || tag === 9) number()
    else if (tag === 5) {
      number()
      skipBytes()
    } else if (tag === 6) {
      number()
      live.delete(number())
    } else if (tag === 7) {
      number()
      live.add(number())
      number()
      skipBytes()
      skipBytes()
    } else throw new RangeError(`unknown MANIFEST field tag ${tag}`)
  }
}
