/** Splits a stream of concatenated JSON values, like Go's `json.Decoder`. */
import { messageOf } from '../../../lib/platform/assert.ts'

/** A malformed body. The error texts match Go's decoder. */
export class JsonBodyError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'JsonBodyError'
  }
}

const isSpace = (char: string): boolean => char === ' ' || char === '\n' || char === '\r' || char === '\t'

/** Maximum nesting depth, far above that of any etcd message. */
const depthMax = 1_000

/** The scanner's state within a partly received value. */
interface Scan {
  depth: number
  isInText: boolean
  isEscaped: boolean
  /** True for a number or literal, which ends at the next delimiter or at the end of the body. */
  readonly isBare: boolean
}

/** @throws JsonBodyError */
function beginValue(first: string): Scan {
  if (!/[{["\dtfn-]/.test(first))
    throw new JsonBodyError(`invalid character '${first}' looking for beginning of value`)
  return { depth: 0, isInText: false, isEscaped: false, isBare: /[\dtfn-]/.test(first) }
}

/**
 * Scans the next chunk of a value. Returns its exclusive end in `text`, or undefined if it continues.
 * @throws JsonBodyError
 */
function endOfValue(text: string, start: number, scan: Scan): number | undefined {
  for (let at = start; at < text.length; at += 1) {
    const char = text[at] ?? ''
    if (scan.isEscaped) {
      scan.isEscaped = false
    } else if (char === '"') {
      scan.isInText = !scan.isInText
      if (!scan.isInText && scan.depth === 0) return at + 1
    } else if (scan.isInText) {
      scan.isEscaped = char === '\\'
    } else if (char === '{' || char === '[') {
      scan.depth += 1
      if (scan.depth > depthMax) throw new JsonBodyError('exceeded max depth')
    } else if (char === '}' || char === ']') {
      scan.depth -= 1
      if (scan.depth <= 0) return at + 1
    } else if (scan.depth === 0 && isSpace(char)) {
      return at
    }
  }
  return undefined
}

export class JsonValues {
  readonly #decoder = new TextDecoder('utf-8', { fatal: false })
  /** The chunks of the incomplete value. Each is scanned only once. */
  #pieces: string[] = []
  #scan: Scan | undefined

  /**
   * Consumes a chunk (undefined at the end of the body) and returns the values it completes.
   * @throws JsonBodyError
   */
  read(bytes: Uint8Array | undefined): readonly unknown[] {
    const text = bytes === undefined ? this.#decoder.decode() : this.#decoder.decode(bytes, { stream: true })
    const values: unknown[] = []
    for (let at = 0; ;) {
      while (!this.#scan && isSpace(text[at] ?? '')) at += 1
      if (at >= text.length) break
      this.#scan ??= beginValue(text[at] ?? '')
      const end = endOfValue(text, at, this.#scan)
      this.#pieces.push(text.slice(at, end))
      if (end === undefined) break
      values.push(this.#take())
      at = end
    }
    if (bytes !== undefined || !this.#scan) return values
    if (!this.#scan.isBare) throw new JsonBodyError('unexpected EOF')
    return [...values, this.#take()]
  }

  #take(): unknown {
    const text = this.#pieces.join('')
    this.#pieces = []
    this.#scan = undefined
    return parse(text)
  }
}

/**
 * A lease id has 63 bits, and some clients send it as a number, which `JSON.parse` would round. Every integer
 * field also accepts a string.
 */
function quoteLongIntegers(text: string): string {
  if (!/\d{16}/.test(text)) return text
  let isInText = false
  return text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInText = !isInText
    return !isInText && /^-?[1-9]\d{15,}$/.test(token) ? `"${token}"` : token
  })
}

function parse(text: string): unknown {
  try {
    return JSON.parse(quoteLongIntegers(text))
  } catch (error) {
    throw new JsonBodyError(messageOf(error))
  }
}
