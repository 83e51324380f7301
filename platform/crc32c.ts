/**
 * CRC-32C (Castagnoli; RFC 3720 appendix B.4), computed by slicing-by-8 (Kounavis and Berry, 2005). It
 * detects torn writes and corruption in the WAL, stored values and snapshots, but not tampering.
 *
 * Node's `zlib.crc32` uses another polynomial. hash-wasm initializes asynchronously, and is no faster for
 * inputs below 1 KiB.
 */
const reflectedPolynomial = 0x82f63b78
const sliceBytes = 8
const tables = buildTables()

/**
 * The checksum of `bytes` from offset `start`, as an unsigned 32-bit integer. `previous` continues an earlier
 * checksum: `crc32c(b, crc32c(a))` is the checksum of `a` followed by `b`.
 */
export function crc32c(bytes: Uint8Array, previous = 0, start = 0): number {
  let crc = ~previous
  let at = start
  for (; at + sliceBytes <= bytes.length; at += sliceBytes) {
    crc =
      lookUp(7, crc ^ (bytes[at] ?? 0)) ^
      lookUp(6, (crc >>> 8) ^ (bytes[at + 1] ?? 0)) ^
      lookUp(5, (crc >>> 16) ^ (bytes[at + 2] ?? 0)) ^
      lookUp(4, (crc >>> 24) ^ (bytes[at + 3] ?? 0)) ^
      lookUp(3, bytes[at + 4] ?? 0) ^
      lookUp(2, bytes[at + 5] ?? 0) ^
      lookUp(1, bytes[at + 6] ?? 0) ^
      lookUp(0, bytes[at + 7] ?? 0)
  }
  for (; at < bytes.length; at += 1) crc = (crc >>> 8) ^ lookUp(0, crc ^ (bytes[at] ?? 0))
  return ~crc >>> 0
}

function lookUp(table: number, byte: number): number {
  return tables[table * 256 + (byte & 0xff)] ?? 0
}

/** Table k holds the CRC of each byte followed by k zero bytes. */
function buildTables(): Int32Array {
  const entries = new Int32Array(sliceBytes * 256)
  for (let index = 0; index < entries.length; index += 1) {
    let crc = index < 256 ? index : (entries[index - 256] ?? 0)
    for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ reflectedPolynomial : crc >>> 1
    entries[index] = crc
  }
  return entries
}
