/** Reads the user's answer to a question. */
import { createInterface } from 'node:readline'

/** The next line of standard input; undefined if it is not a terminal, or has ended. */
export async function readTerminalLine(): Promise<string | undefined> {
  if (!process.stdin.isTTY) return undefined
  for await (const line of createInterface({ input: process.stdin })) return line
  return undefined
}
