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
      (tables[7 * 256 + ((crc ^ (bytes[at] ?? 0)) & 0xff)] ?? 0) ^
      (tables[6 * 256 + (((crc >>> 8) ^ (bytes[at + 1] ?? 0)) & 0xff)] ?? 0) ^
      (tables[5 * 256 + (((crc >>> 16) ^ (bytes[at + 2] ?? 0)) & 0xff)] ?? 0) ^
      (tables[4 * 256 + (((crc >>> 24) ^ (bytes[at + 3] ?? 0)) & 0xff)] ?? 0) ^
      (tables[3 * 256 + (bytes[at + 4] ?? 0)] ?? 0) ^
      (tables[2 * 256 + (bytes[at + 5] ?? 0)] ?? 0) ^
      (tables[256 + (bytes[at + 6] ?? 0)] ?? 0) ^
      (tables[bytes[at + 7] ?? 0] ?? 0)
  }
  for (; at < bytes.length; at += 1) crc = (crc >>> 8) ^ (tables[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0)
  return ~crc >>> 0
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
