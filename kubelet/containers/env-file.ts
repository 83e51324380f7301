/** Reads the files that `fileKeyRef` names: `KEY='value'` lines and comments. A value may span lines. */

const entry = /[ \t]*(?:([^\s=#][^\s=]*)=(?:'([^']*)'[ \t]*(?:#.*)?|[ \t].*)|#.*)?(?:\r?\n|$)/y

/** The first value of the key. @throws Error if a line before it is malformed */
export function envFileValue(text: string, key: string): string | undefined {
  for (let at = 0; at < text.length; at = entry.lastIndex) {
    entry.lastIndex = at
    const found = entry.exec(text)
    // The error omits the line's text, because it may hold a secret.
    if (found === null)
      throw new Error(`line ${text.slice(0, at).split('\n').length} is not of the form KEY='value'`)
    if (found[1] === key) return found[2]
  }
  return undefined
}
