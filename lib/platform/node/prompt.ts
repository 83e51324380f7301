/** Reads the user's answer to a question, or single keys. */
import { createInterface } from 'node:readline'

/** The next line of standard input; undefined if it is not a terminal, or has ended. */
export async function readTerminalLine(): Promise<string | undefined> {
  if (!process.stdin.isTTY) return undefined
  for await (const line of createInterface({ input: process.stdin })) return line
  return undefined
}

/** Passes on each key, also Ctrl-C, until the returned function is called. Needs a terminal. */
export function onTerminalKeys(onKey: (key: string) => void): () => void {
  const { stdin } = process
  if (!stdin.isTTY) return () => {}
  const onData = (data: Buffer): void => data.toString().split('').forEach(onKey)
  stdin.setRawMode(true).on('data', onData)
  return () => {
    stdin.off('data', onData).setRawMode(false).pause()
  }
}
