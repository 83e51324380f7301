/** Decodes a text file: UTF-16 if it starts with a byte order mark, as PowerShell writes, else UTF-8. */
export function decodeTextFile(bytes: Uint8Array): string {
  const [first, second] = bytes
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le').decode(bytes)
  return new TextDecoder(first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8').decode(bytes)
}
