/**
 * Decodes HPACK's Huffman code (RFC 7541, appendix B). The encoder does not use it. The code is canonical, so
 * the code lengths define it.
 */

/** The code length of each byte. The last entry is EOS, which must not occur. */
const codeLengths: readonly number[] = [
  [13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28],
  [28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28],
  [6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6],
  [5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10],
  [13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7],
  [7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6],
  [15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5],
  [6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28],
  [20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23],
  [24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24],
  [22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23],
  [21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23],
  [26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25],
  [19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27],
  [20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23],
  [26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26],
  [30],
].flat()

const endOfString = 256

/** Each node has one cell per bit: positive is the next node, negative is -1 - symbol, and 0 is invalid. */
function buildTree(): Int16Array {
  const symbols = codeLengths.map((bits, symbol) => ({ bits, symbol }))
  symbols.sort((a, b) => a.bits - b.bits || a.symbol - b.symbol)
  const tree = new Int16Array(2 * 512)
  let nodes = 1
  let code = 0
  let bitsBefore = 0
  for (const { bits, symbol } of symbols) {
    code *= 2 ** (bits - bitsBefore)
    bitsBefore = bits
    let node = 0
    for (let bit = bits - 1; bit >= 0; bit -= 1) {
      const cell = node * 2 + (Math.floor(code / 2 ** bit) % 2)
      if (bit === 0) {
        tree[cell] = -1 - symbol
      } else {
        if (tree[cell] === 0) {
          tree[cell] = nodes
          nodes += 1
        }
        node = tree[cell] ?? 0
      }
    }
    code += 1
  }
  return tree
}

const tree = buildTree()

const shortestCodeBits = 5
/** A scratch buffer that grows as needed. Appending to a string would cost 32 bytes per character. */
let text = Buffer.allocUnsafeSlow(1024)

/** Decodes `bytes[start, end)` to a Latin-1 string. Undefined if the code is invalid. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string | undefined {
  const lengthMax = Math.floor(((end - start) * 8) / shortestCodeBits)
  if (text.length < lengthMax) text = Buffer.allocUnsafeSlow(lengthMax)
  let length = 0
  let node = 0
  let bitsOfSymbol = 0
  let isPadding = true
  for (let index = start; index < end; index += 1) {
    const byte = bytes[index] ?? 0
    for (let bit = 7; bit >= 0; bit -= 1) {
      const value = (byte >> bit) & 1
      const next = tree[node * 2 + value] ?? 0
      bitsOfSymbol += 1
      isPadding &&= value === 1
      if (next > 0) {
        node = next
        continue
      }
      if (next === 0 || next === -1 - endOfString) return undefined
      text[length] = -1 - next
      length += 1
      node = 0
      bitsOfSymbol = 0
      isPadding = true
    }
  }
  // Padding is at most seven 1 bits (RFC 7541, 5.2).
  return bitsOfSymbol <= 7 && isPadding ? text.toString('latin1', 0, length) : undefined
}
