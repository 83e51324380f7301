/** Takes whole JSON values out of a body that holds several, one after the other, as Go's decoder does. */

/** What is wrong with a body, in the words of Go's decoder. */
export class JsonBodyError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'JsonBodyError'
  }
}

const isSpace = (char: string): boolean => char === ' ' || char === '\n' || char === '\r' || char === '\t'

/** Lists and objects within each other: more than any message of etcd's has. */
const depthMax = 1_000

/** Where in a value that has begun its next piece continues. */
interface Scan {
  depth: number
  isInText: boolean
  isEscaped: boolean
  /** A number or a word: ends with what follows it, or with the body. */
  readonly isBare: boolean
}

/** @throws JsonBodyError */
function beginValue(first: string): Scan {
  if (!/[{["\dtfn-]/.test(first))
    throw new JsonBodyError(`invalid character '${first}' looking for beginning of value`)
  return { depth: 0, isInText: false, isEscaped: false, isBare: /[\dtfn-]/.test(first) }
}

/**
 * Where the value ends (exclusive) in `text`, its next piece; undefined: not in there.
 * @throws JsonBodyError
 */
function endOfValue(text: string, start: number, scan: Scan): number | undefined {
  for (let at = start; at < text.length; at += 1) {
    const char = text[at] ?? ''
    if (scan.isEscaped) scan.isEscaped = false
    else if (char === '"') {
      scan.isInText = !scan.isInText
      if (!scan.isInText && scan.depth === 0) return at + 1
    } else if (scan.isInText) scan.isEscaped = char === '\\'
    else if (char === '{' || char === '[') {
      scan.depth += 1
      if (scan.depth > depthMax) throw new JsonBodyError('exceeded max depth')
    } else if (char === '}' || char === ']') {
      scan.depth -= 1
      if (scan.depth <= 0) return at + 1
    } else if (scan.depth === 0 && isSpace(char)) return at
  }
  return undefined
}

export class JsonValues {
  readonly #decoder = new TextDecoder('utf-8', { fatal: false })
  /** Of the value that has begun: each is looked at once, however small they come. */
  #pieces: string[] = []
  #scan: Scan | undefined

  /**
   * Adds bytes of the body; undefined: it has ended. Gives the values that are whole now.
   * @throws JsonBodyError
   */
  read(bytes: Uint8Array | undefined): readonly unknown[] {
    const text = bytes === undefined ? this.#decoder.decode() : this.#decoder.decode(bytes, { stream: true })
    const values: unknown[] = []
    for (let at = 0; ; ) {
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

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new JsonBodyError(error instanceof Error ? error.message : String(error))
  }
}
